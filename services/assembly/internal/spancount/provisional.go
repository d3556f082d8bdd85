package spancount

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// A callee can continue long after its caller has given up, and has no span until it ends. The summary keeps what such
// an entry was charged in the meantime, so that a replay does not see the future. The request ledger has the final charges.

// minTimeout is the duration from which a failure without a cancellation may be a timeout, as that of a proxy.
const minTimeout = uint64(100 * time.Millisecond)

// stage tells the two versions of a revised entry apart.
type stage uint8

const (
	unrevised stage = iota
	provisional
	revised
)

// revision describes an entry with spans that end long after it.
type revision struct {
	// entry is tree.None if the trace has no such entry.
	entry int32
	// end is that of its last span.
	end uint64
}

// windowEnd returns the end of the window in which s is counted, in Unix nanoseconds.
func (s *span) windowEnd() uint64 {
	return uint64(eventtime.WindowEnd(s.end)) * uint64(time.Millisecond)
}

// provisionalUntil returns the latest end of a span that is a part of the provisional charges of entry s.
func (s *span) provisionalUntil() uint64 { return s.windowEnd() + uint64(eventtime.Step) }

// findRevision returns that of the first entry in which a caller gave up. Otherwise a later span is background work,
// or its clock is ahead.
func (g *graphBuilder) findRevision() revision {
	none := revision{entry: tree.None}
	found := none

	for _, i := range g.topDown {
		if entry := g.ledger.shares[i].Entry; entry != tree.None && g.gaveUp(i) {
			found.entry = entry
			break
		}
	}

	if found.entry == tree.None {
		return none
	}

	for i := range g.spans {
		if g.ledger.shares[i].Entry == found.entry {
			found.end = max(found.end, g.spans[i].end)
		}
	}

	if found.end <= g.spans[found.entry].provisionalUntil() {
		return none
	}
	return found
}

// gaveUp reports whether span i may have ended while it waited for a response.
func (g *graphBuilder) gaveUp(i int32) bool {
	s, n := &g.spans[i], &g.nodes[i]

	switch {
	case n.Canceled, n.Outcome == spanclass.NoResponse:
		return true
	case s.duration() < minTimeout:
		return false
	case n.Failed():
		return true
	}

	// A proxy without client spans may report success when its client leaves.
	children := g.tree.Children(i)

	return s.op.Kind == otlp.KindServer && len(children) == 1 && g.isBackend(children[0], s)
}

// postProvisional adds the rows of the summary that a revised entry has without its late spans. It invalidates the results of
// the trace.
func (g *graphBuilder) postProvisional(r revision) {
	until := g.spans[r.entry].provisionalUntil()

	var ended []span
	var entry int32

	for i := range int32(len(g.spans)) {
		if i == r.entry {
			entry = int32(len(ended))
		}
		if g.spans[i].end <= until {
			ended = append(ended, g.spans[i])
		}
	}

	tags, hasProducer := slices.Clone(g.tags), g.hasProducer

	g.build(g.key, ended)

	if l := &g.ledger; g.divide() && l.spans[entry].Entry {
		g.postEntry(entry, provisional)

		rows := slices.DeleteFunc(l.postings[l.first:], func(p posting) bool { return p.account.row == nil })
		l.postings = l.postings[:l.first+len(rows)]
	}

	// Other traces depend on the whole trace.
	delete(g.producers, g.key)
	g.hasProducer = hasProducer

	for _, tag := range tags {
		g.tag(tag)
	}
}
