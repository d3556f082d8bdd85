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

// Two traces may come with one id: a generator with a bad seed, or an id made from a key that is used again. They are two
// where for reuseGap nothing ran, each side has a root of its own, and neither a parent nor a link leads from one side to the other.
//
// What was also received so far apart is told apart: the later trace is stored under an id of its own, made from the one it
// came with. Spans that come at one time though theirs are hours apart may have a wrong clock; they stay together, and are
// reported. The decision on the id holds for all of them, and the own id has the same randomness, so that whoever samples by it
// comes to the same.
const reuseGap = time.Hour

// maxReuses is how many traces are told apart by one id; who makes more of them means it.
const maxReuses = 8

// successor gives the id of the trace that comes after t under the same one. The last 7 bytes are its randomness (W3C Trace
// Context, level 2) and stay.
func successor(t id.Trace) id.Trace {
	sum := sha256.Sum256(t[:])
	copy(t[:9], sum[:])
	return t
}

// parted gives the first root of the later of two traces that have one id, and one of the earlier; ok is false if all is one trace.
func (p *picture) parted(t id.Trace) (earlier, later int32, ok bool) {
	if len(p.tree.Roots) < 2 {
		return 0, 0, false
	}
	var end uint64
	gaps := 0 // each costs a look at all spans
	for k, i := range p.tree.Order {
		if !p.tree.Timed(i) || gaps == maxReuses {
			break // all after one without time are so, too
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

// unrelated tells that the first spans in order, so many, and the others are two traces, and gives the first root of each. The
// same span ids may be on both sides: who draws a trace id again draws them again, too.
func (p *picture) unrelated(t id.Trace, count int) (earlier, later int32, ok bool) {
	// What is known of each side: a span that is there, or one that is only named.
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

// named yields the parent of span i, and what it links to in its trace.
func (p *picture) named(t id.Trace, i int32) iter.Seq[id.Span] {
	return func(yield func(id.Span) bool) {
		if parent := p.entries[i].parent; !parent.IsZero() && !yield(parent) {
			return
		}
		p.linked(t, i)(yield)
	}
}

// reused gives the fault of a picture that holds two traces.
func (p *picture) reused(t id.Trace) (f control.Fault, ok bool) {
	earlier, later, ok := p.parted(t)
	if !ok {
		return f, false
	}
	f = control.Fault{Cause: control.ReusedID, Trace: t, Spans: []id.Span{p.entries[earlier].id, p.entries[later].id}}
	f.Client, f.Service, f.Operation = p.service(earlier), p.service(later), p.operation(later)
	f.Detail = fmt.Sprintf("%s and %s have one trace id, though the second began %v after the first, and nothing connects them",
		p.title(earlier), p.title(later), length(p.tree.Spans[later].Start-p.tree.Spans[earlier].Start).Round(time.Second))
	return f, true
}

// place finds under which id the spans of t are stored, or are to be. The error is ErrNotFound if nothing is stored there.
func (s *Service) place(t *trace, now time.Time) (id.Trace, *Row, error) {
	key := t.id
	for range maxReuses {
		row, err := s.store.Row(key)
		if err != nil || !apart(row, t) {
			return key, row, err
		}
		next := successor(key)
		if _, err := s.store.Row(next); errors.Is(err, ErrNotFound) {
			f, two, err := s.collision(t, key)
			if err != nil || !two {
				return key, row, err
			}
			f.Detail += fmt.Sprintf("; the second is stored as trace %s", next)
			s.blame(&f, now)
			return next, nil, ErrNotFound
		}
		key = next
	}
	row, err := s.store.Row(key)
	return key, row, err
}

// apart tells that t began long after all that is stored.
func apart(stored *Row, t *trace) bool {
	end := stored.start().Add(stored.Summary.GetDuration().AsDuration())
	return time.Unix(int64(t.startSeconds()), 0).Sub(end) > reuseGap
}

// collision finds out whether t, which began long after what is stored, is another trace.
func (s *Service) collision(t *trace, key id.Trace) (f control.Fault, two bool, err error) {
	_, stored, err := s.store.Trace(key)
	if err != nil {
		return f, false, err
	}
	both, err := openPicture(stored)
	if err != nil {
		return f, false, fmt.Errorf("read stored trace %s: %w", key, err)
	}
	if t.opened-int64(both.received()) <= int64(reuseGap) {
		return f, false, nil // it may only have another clock
	}
	all, sources := slices.Clone(both.entries), both.sources
	for _, e := range t.entries {
		e.part += int32(len(sources))
		all = append(all, e)
	}
	both.lay(slices.Concat(sources, s.settler.pic.sources), all)
	f, two = both.reused(key)
	return f, two, nil
}

// rename makes f one of a trace whose spans came with another id: in them, and in their links to each other.
func (f *Fragment) rename(from id.Trace) {
	if f.Trace == from {
		return
	}
	f.Row.Summary.ReusedTraceId = from.String()
	f.Spans.Request = bytes.ReplaceAll(f.Spans.Request, from[:], f.Trace[:])
}

// reuse tells what other traces have to do with the id of r.
func (s *Service) reuse(ctx context.Context, r *reading) []*assemblyv1.ControlAnomaly {
	var all []*assemblyv1.ControlAnomaly
	tell := func(detail string) {
		all = append(all, &assemblyv1.ControlAnomaly{Pattern: control.ReusedID.Pattern(), Detail: detail})
	}
	if sent := r.row.Summary.GetReusedTraceId(); sent != "" {
		tell("its spans came with the id " + sent + ", which an earlier trace had taken")
	}
	next := successor(r.id())
	if starts, err := s.find(ctx, []id.Trace{next}); err == nil && len(starts[0]) > 0 {
		tell(fmt.Sprintf("its id was used again, by a trace of %s that is stored as %s", time.Unix(0, slices.Min(starts[0])).UTC().Format(time.RFC3339), next))
	}
	return all
}
