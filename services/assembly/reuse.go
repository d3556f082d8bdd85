package assembly

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// ReuseGap is the idle time that separates two traces sharing an ID, as produced by a badly seeded
// generator or an ID derived from a key. Each side must also have its own root, with no parent or
// link across the gap.
//
// If the spans were also received this far apart, the later trace is stored under a derived ID.
// Otherwise a clock may be wrong, so the spans stay together and a fault is reported. The sampling
// decision on the original ID applies to both traces.
const reuseGap = time.Hour

// MaxReuses bounds the traces distinguished per ID. Further reuse is assumed to be deliberate.
const maxReuses = 8

// SuccessorID derives the ID of the next trace that reuses t. It preserves the last 7 bytes, the
// randomness of W3C Trace Context level 2, so downstream samplers make the same decision.
func successor(t id.Trace) id.Trace {
	sum := sha256.Sum256(t[:])
	copy(t[:9], sum[:])
	return t
}

// findReuse returns the first roots of two traces that share the ID, or false for a single trace.
func (p *picture) parted(t id.Trace) (earlier, later int32, ok bool) {
	if len(p.tree.Roots) < 2 {
		return 0, 0, false
	}
	var end uint64
	gaps := 0 // each gap costs a pass over all spans
	for k, i := range p.tree.Order {
		if !p.tree.Timed(i) || gaps == maxReuses {
			break // spans without timestamps sort last
		}
		s := &p.tree.Spans[i]
		if k > 0 && s.Start > end && s.Start-end > uint64(reuseGap) {
			gaps++
			if earlier, later, ok = p.unrelated(t, k); ok {
				return earlier, later, true
			}
		}
		end = max(end, s.End)
	}
	return 0, 0, false
}

// unrelated reports whether the first count spans and the rest are separate traces, and returns the
// first root of each. A generator that repeats trace IDs also repeats span IDs, so an ID may occur
// on both sides.
func (p *picture) unrelated(t id.Trace, count int) (earlier, later int32, ok bool) {
	// Per side: true for a span that is present, false for one that is only referenced.
	sides := [2]map[id.Span]bool{make(map[id.Span]bool), make(map[id.Span]bool)}
	roots := [2]int32{tree.None, tree.None}
	for k, i := range p.tree.Order {
		side := flag(k >= count)
		sides[side][p.entries[i].id] = true
		if p.entries[i].parent.IsZero() && roots[side] == tree.None {
			roots[side] = i
		}
	}
	for k, i := range p.tree.Order {
		own, other := sides[flag(k >= count)], sides[flag(k < count)]
		for named := range p.named(t, i) {
			if own[named] {
				continue
			}
			if _, across := other[named]; across {
				return 0, 0, false
			}
			own[named] = false
		}
	}
	return roots[0], roots[1], roots[0] != tree.None && roots[1] != tree.None
}

// references yields the parent of span i and its links within the trace.
func (p *picture) named(t id.Trace, i int32) iter.Seq[id.Span] {
	return func(yield func(id.Span) bool) {
		if parent := p.entries[i].parent; !parent.IsZero() && !yield(parent) {
			return
		}
		p.linked(t, i)(yield)
	}
}

// ReuseFault returns a fault if the view contains two traces that share the ID.
func (p *picture) reused(t id.Trace) (f control.Fault, ok bool) {
	earlier, later, ok := p.parted(t)
	if !ok {
		return f, false
	}
	f = control.Fault{Cause: control.ReusedID, Trace: t, Spans: []id.Span{p.entries[earlier].id, p.entries[later].id}}
	f.Client, f.Service, f.Operation = p.Service(earlier), p.Service(later), p.operation(later)
	f.Detail = fmt.Sprintf("%s and %s share a trace ID but are unconnected and started %v apart",
		p.title(earlier), p.title(later), length(p.tree.Spans[later].Start-p.tree.Spans[earlier].Start).Round(time.Second))
	return f, true
}

// storageID returns the ID under which t is stored and the existing summary. For a new trace it
// returns the ID with tracestore.ErrNotFound.
func (s *Flusher) place(t *trace, now time.Time) (id.Trace, *Row, error) {
	key := t.id
	for range maxReuses {
		row, err := s.cfg.Store.Row(key)
		if err != nil || !apart(row, t) {
			return key, row, err
		}
		next := successor(key)
		if _, err := s.cfg.Store.Row(next); errors.Is(err, ErrNotFound) {
			f, two, err := s.collision(t, key)
			if err != nil || !two {
				return key, row, err
			}
			f.Detail += fmt.Sprintf("; the second is stored as trace %s", next)
			s.cfg.ReportFault(&f, now)
			return next, nil, ErrNotFound
		}
		key = next
	}
	row, err := s.cfg.Store.Row(key)
	return key, row, err
}

// startsAfterGap reports whether t started more than model.ReuseGap after the stored trace ended.
func apart(stored *Row, t *trace) bool {
	end := stored.start().Add(stored.Summary.GetDuration().AsDuration())
	return time.Unix(int64(t.startSeconds()), 0).Sub(end) > reuseGap
}

// collision reports whether t is a different trace from the one stored under key.
func (s *Flusher) collision(t *trace, key id.Trace) (f control.Fault, two bool, err error) {
	_, stored, err := s.cfg.Store.Trace(key)
	if err != nil {
		return f, false, err
	}
	both, err := openPicture(stored)
	if err != nil {
		return f, false, fmt.Errorf("read stored trace %s: %w", key, err)
	}
	if t.opened-int64(both.received()) <= int64(reuseGap) {
		return f, false, nil // possibly just clock skew
	}
	all, sources := slices.Clone(both.entries), both.sources
	for _, e := range t.entries {
		e.part += int32(len(sources))
		all = append(all, e)
	}
	both.lay(slices.Concat(sources, s.pic.sources), all)
	f, two = both.reused(key)
	return f, two, nil
}

// rewriteID replaces the original trace ID with f.Trace in the spans and their links.
func rewriteID(f *Fragment, from id.Trace) {
	if f.Trace == from {
		return
	}
	f.Row.Summary.ReusedTraceId = from.String()
	f.Spans.Request = bytes.ReplaceAll(f.Spans.Request, from[:], f.Trace[:])
}

// reuseAnomalies describes other traces that were sent with the same ID as r.
func (s *server) reuse(ctx context.Context, r *reading) []*assemblyv1.ControlAnomaly {
	var all []*assemblyv1.ControlAnomaly
	tell := func(detail string) {
		all = append(all, &assemblyv1.ControlAnomaly{Pattern: control.ReusedID.Pattern(), Detail: detail})
	}
	if sent := r.row.Summary.GetReusedTraceId(); sent != "" {
		tell("the spans were sent with trace ID " + sent + ", which an earlier trace already used")
	}
	next := successor(r.row.trace())
	if starts, err := s.querier.find(ctx, []id.Trace{next}); err == nil && len(starts[0]) > 0 {
		tell(fmt.Sprintf("the ID was reused by a trace that started at %s and is stored as %s", time.Unix(0, slices.Min(starts[0])).UTC().Format(time.RFC3339), next))
	}
	return all
}
