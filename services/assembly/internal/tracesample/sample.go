// Package tracesample selects and converts the traces that diagnosis analyzes.
package tracesample

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/services/assembly/internal/model"
)

const (
	// spansPerTrace is the mean trace size above which a sample has fewer traces than its limit.
	spansPerTrace = 16
	// maxTraceSpans is the size above which a trace is never selected.
	maxTraceSpans = 5000
	// One in rareShare traces of a sample is reserved for rare operations and errors.
	rareShare = 4
)

// Pick is a selected trace.
type Pick struct {
	*model.TraceSummary
	// Weight is the number of stored traces that it represents.
	Weight float64
}

// Select returns up to limit traces: a uniform sample of the candidates, which represent total stored
// traces, and further candidates or extras with an error or operation that the sample lacks. The
// result does not depend on the order of the arguments.
func Select(candidates, extras []*model.TraceSummary, total float64, limit int) []Pick {
	candidates = shuffled(candidates)
	spans := 0
	for _, c := range candidates {
		spans += int(c.Proto.GetSpanCount())
	}

	limit = min(limit, max(1, limit*spansPerTrace*len(candidates)/max(spans, 1)))
	uniform := len(candidates)
	if uniform > limit {
		uniform = limit - limit/rareShare
	}

	s := sample{covered: map[model.Group]bool{}}
	for _, c := range candidates[:uniform] {
		s.add(c)
	}

	rest := slices.Concat(candidates[uniform:], shuffled(extras))
	s.cover(rest, limit, func(g model.Group) bool { return g.Failed })
	s.cover(rest, limit, func(model.Group) bool { return true })

	for i := range uniform {
		s.picks[i].Weight = max(1, (total-float64(len(s.picks)-uniform))/float64(uniform))
	}
	return s.picks
}

// shuffled returns the traces that are not too large, ordered by the hash of their ID.
func shuffled(traces []*model.TraceSummary) []*model.TraceSummary {
	var eligible []*model.TraceSummary
	for _, t := range traces {
		if t.Proto.GetSpanCount() <= maxTraceSpans {
			eligible = append(eligible, t)
		}
	}

	slices.SortFunc(eligible, func(a, b *model.TraceSummary) int {
		return cmp.Compare(xxhash.Sum64String(a.Proto.GetTraceId()), xxhash.Sum64String(b.Proto.GetTraceId()))
	})
	return eligible
}

type sample struct {
	picks   []Pick
	covered map[model.Group]bool
}

func (s *sample) add(t *model.TraceSummary) {
	s.picks = append(s.picks, Pick{t, 1})
	for _, g := range t.Groups {
		s.covered[g] = true
	}
}

// cover adds the traces that have a wanted group that the sample lacks.
func (s *sample) cover(traces []*model.TraceSummary, limit int, wanted func(model.Group) bool) {
	for _, t := range traces {
		if len(s.picks) >= limit {
			return
		}

		for _, g := range t.Groups {
			if wanted(g) && !s.covered[g] {
				s.add(t)
				break
			}
		}
	}
}
