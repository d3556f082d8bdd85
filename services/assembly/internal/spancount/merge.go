package spancount

import (
	"github.com/triflow/triflow/pkg/id"
)

const (
	// maxLinearScan is the number of spans above which a trace is indexed with a map.
	maxLinearScan = 64
	// A trace is split at Limits.TraceSpans, at maxPartSpans, or once its record has been written more than maxRewrites times
	// over, not counting the first freeWrites spans.
	maxPartSpans, maxRewrites, freeWrites = 200_000, 16, 100_000
)

// spanIndex finds the copy of a span in a list that only grows.
type spanIndex struct {
	byKey   map[spanKey]int
	indexed int
}

type spanKey struct {
	id       id.Span
	identity uint64
}

func (x *spanIndex) find(spans []span, s *span) *span {
	if len(spans) <= maxLinearScan {
		for i := range spans {
			if spans[i].id == s.id && spans[i].sameAs(s) {
				return &spans[i]
			}
		}
		return nil
	}
	if x.byKey == nil {
		x.byKey = make(map[spanKey]int, 2*len(spans))
	}

	for ; x.indexed < len(spans); x.indexed++ {
		x.byKey[spanKey{spans[x.indexed].id, spans[x.indexed].op.Identity}] = x.indexed
	}
	if i, ok := x.byKey[spanKey{s.id, s.op.Identity}]; ok && spans[i].sameAs(s) {
		return &spans[i]
	}
	return nil
}

// merge counts the arrived spans that are new to t or supersede a copy, and reports whether there
// were any.
func (c *Counter) merge(t *trace, arrived []span) (changed bool) {
	var index spanIndex

	hasPlacements := true

	for i := range arrived {
		s := &arrived[i]
		switch earlier := index.find(t.spans, s); {
		case earlier == nil:
			t.spans = append(t.spans, *s)
		case s.supersedes(earlier):
			if hasPlacements {
				c.retractPlacements(t)

				hasPlacements = false
			}

			c.countSpan(earlier, retract)
			c.revise(t, earlier, placement{}, result{})
			*earlier = *s
		default:
			continue
		}
		c.countSpan(s, add)
		c.facts.observe(s)

		changed = true
	}
	return changed
}

// split moves the spans of a trace that keeps growing to a separate part, since every fragment would
// otherwise cost more than the last. Parts are used only to detect duplicates.
func (c *Counter) split(key uint64, t *trace) {
	if n := uint64(len(t.spans)); n < uint64(c.partSpans) && t.written < freeWrites+maxRewrites*n {
		return
	}
	c.traces.put(combine(key, t.parts), t, nil)

	for i := range t.spans {
		t.partsEnd = max(t.partsEnd, t.spans[i].end)
	}

	t.spans = t.spans[:0]
	t.postings = t.postings[:0]
	t.written = 0
	t.parts++
}

// removeCopiesInParts removes the arrived spans that were counted in an earlier part of t.
func (c *Counter) removeCopiesInParts(key uint64, t *trace, arrived []span) []span {
	for t.parts > 0 && anyEndedBy(arrived, t.partsEnd) {
		c.traces.get(combine(key, t.parts-1), &c.part)
		t = &c.part

		var index spanIndex
		kept := arrived[:0]
		for i := range arrived {
			earlier := index.find(t.spans, &arrived[i])
			if earlier == nil || earlier.end == 0 {
				kept = append(kept, arrived[i])
			}
		}
		clear(arrived[len(kept):])
		arrived = kept
	}
	return arrived
}

// anyEndedBy reports whether any span ended at or before the given time.
func anyEndedBy(spans []span, limit uint64) bool {
	for i := range spans {
		if end := spans[i].end; end != 0 && end <= limit {
			return true
		}
	}
	return false
}
