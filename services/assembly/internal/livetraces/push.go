package livetraces

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// entrySize is the approximate memory per span in addition to its encoding. Spans of small traces
// use less.
const entrySize = 96

// Push buffers the spans of hb. At the memory limit it blocks until space is freed or ctx is done.
// The payload is retained without copying until hb.Done is called, once every span has been stored
// or counted as dropped. Different senders may push concurrently.
func (s *Buffer) Push(ctx context.Context, hb handoff.Batch) error {
	b := &checkpoint.Batch{Position: hb.Position, Bytes: int64(len(hb.Payload) + hb.Items*entrySize)}
	if err := s.memory.acquire(ctx, b.Bytes); err != nil {
		return fmt.Errorf("push batch %d of %s: %w", hb.Position, hb.Sender, err)
	}
	in := s.parsers.Get().(*batchParser)
	defer s.parsers.Put(in)
	broken := in.parse(hb.Payload)
	if broken != nil {
		in.groups, in.spans = append(in.groups, spanGroup{first: -1, spans: uint32(hb.Items)}), hb.Items
	}
	before, taken, due := s.deps.Ledger.Begin(hb.Sender, b, in, hb.Done)
	switch {
	case !taken:
		s.memory.release(b.Bytes)
		s.deps.Repeated.Add(ctx, 1)
		if due {
			hb.Done()
		}
	case broken != nil:
		s.deps.Log.Error("dropping malformed batch", "sender", hb.Sender, "position", hb.Position, "spans", hb.Items, "error", broken)
		s.deps.Ledger.EndMalformed(b)
	default:
		// b is not shared until its first group is in a shard.
		b.Source = in.source(&s.names)
		b.Tenant = hb.Tenant
		if !hb.ReceiveTime.IsZero() {
			b.Received = hb.ReceiveTime.UnixNano()
		}
		s.insert(b, in, before)
		s.deps.Ledger.End(b)
	}
	return nil
}

// insert adds the groups of b to their traces, skipping committed ones, and records span metrics.
func (s *Buffer) insert(b *checkpoint.Batch, in *batchParser, before *checkpoint.Replay) {
	now := s.deps.Now()
	in.fresh = in.fresh[:0]
	for _, g := range in.groups {
		if before.Has(in.traceID(g)) {
			continue
		}
		t := &in.view.Spans[g.first].Trace
		in.fresh = s.shardOf(t).insert(b, in, g, now.UnixNano(), &s.limits, in.fresh)
	}
	s.deps.Spans.RecordSpans(&in.view, b.Services, in.fresh, now)
}

// batchParser groups the spans of a request by trace. Parsers are pooled.
type batchParser struct {
	view     otlp.Traces
	groups   []spanGroup
	next     []int32 // per span: the next span of its group, or -1
	table    []int32 // open-addressing table from trace ID to group index + 1
	spans    int     // total over all groups
	keys     []otlp.Keys
	keyIndex []int32    // per span: index into keys
	keyCache [128]int32 // by hash: index + 1 into keys
	fresh    []int32
	names    []string

	services []string // shared with the previous batch; must not be modified
}

// spanGroup is the list of one trace's spans in a batch. first is -1 for a malformed batch.
type spanGroup struct {
	first, last int32
	spans       uint32
}

// traceID returns the trace of a group, or the zero ID for a malformed batch.
func (in *batchParser) traceID(g spanGroup) id.Trace {
	if g.first < 0 {
		return id.Trace{}
	}
	return in.view.Spans[g.first].Trace
}

// parse scans and groups a payload. It skips spans with invalid IDs, which ingestion has rejected.
func (in *batchParser) parse(payload []byte) error {
	in.groups, in.spans = in.groups[:0], 0
	if err := in.view.Scan(payload, otlp.LevelFields); err != nil {
		return err
	}
	n := len(in.view.Spans)
	size := 16
	for size < 2*n {
		size *= 2
	}
	in.table = append(in.table[:0], make([]int32, size)...)
	in.next = slices.Grow(in.next[:0], n)[:n]
	in.keyIndex, in.keys = slices.Grow(in.keyIndex[:0], n)[:n], in.keys[:0]
	clear(in.keyCache[:])
	for i := range in.view.Spans {
		if in.view.Spans[i].Fault == 0 {
			in.addToGroup(int32(i))
			in.keyIndex[i] = in.internKeys(&in.view.Spans[i].Keys)
			in.spans++
		}
	}
	return nil
}

// internKeys returns the index of an attribute key filter. Most spans of a batch share a few.
func (in *batchParser) internKeys(k *otlp.Keys) int32 {
	at := &in.keyCache[k.Hash()%uint64(len(in.keyCache))]
	if *at == 0 || in.keys[*at-1] != *k {
		in.keys = append(in.keys, *k)
		*at = int32(len(in.keys))
	}
	return *at - 1
}

// addToGroup appends span i to the group of its trace.
func (in *batchParser) addToGroup(i int32) {
	t := &in.view.Spans[i].Trace
	mask := uint32(len(in.table) - 1)
	at := hashTrace(t) & mask
	for ; in.table[at] != 0; at = (at + 1) & mask {
		g := &in.groups[in.table[at]-1]
		if in.view.Spans[g.first].Trace == *t {
			in.next[g.last] = i
			in.next[i] = -1
			g.last = i
			g.spans++
			return
		}
	}
	in.next[i] = -1
	in.groups = append(in.groups, spanGroup{first: i, last: i, spans: 1})
	in.table[at] = int32(len(in.groups))
}

// source returns a view of the payload that remains valid when the parser is reused.
func (in *batchParser) source(names *nameInterner) model.Source {
	s := model.Source{View: otlp.Traces{Groups: in.view.Clone()}, Keys: slices.Clone(in.keys)}
	in.names = in.names[:0]
	for r := range s.View.Resources {
		in.names = append(in.names, names.serviceName(&s.View, int32(r)))
	}
	if !slices.Equal(in.names, in.services) { // consecutive batches usually have the same services
		in.services = slices.Clone(in.names)
	}
	s.Services = in.services
	return s
}

// nameInterner interns up to maxNames service names. Further names are allocated per batch.
type nameInterner struct {
	mu  sync.RWMutex // guards all
	all map[string]string
}

const maxNames = 10_000

// serviceName returns the service.name of a resource.
func (n *nameInterner) serviceName(v *otlp.Traces, resource int32) string {
	if value, ok := v.ResourceAttr(resource, "service.name"); ok {
		if b, ok := value.Bytes(); ok {
			n.mu.RLock()
			name := n.all[string(b)]
			n.mu.RUnlock()
			if name != "" {
				return name
			}
		}
	}
	name := v.Service(resource)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.all) < maxNames {
		n.all[name] = name
	}
	return name
}

// Size implements checkpoint.Groups.
func (in *batchParser) Size() (groups, spans int) { return len(in.groups), in.spans }

// Group implements checkpoint.Groups.
func (in *batchParser) Group(i int) (t id.Trace, spans int) {
	return in.traceID(in.groups[i]), int(in.groups[i].spans)
}
