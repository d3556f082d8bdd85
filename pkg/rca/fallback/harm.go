package fallback

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// measured is a harm that is read from request metrics instead of the ledger. If they have no counts,
// Requests is 1 and Harmed is a share.
type measured struct {
	harm.Harm
	counted bool
	// series has the error ratios or the latencies, at most one per instance.
	series []*series.Prepared
}

// Severity is that of the harm. A delay in an unknown unit may be too short to notice.
func (m measured) Severity() harm.Severity {
	if m.Kind == harm.Slow && m.series[0].Unit != "s" {
		return min(m.Harm.Severity(), harm.Warning)
	}
	return m.Harm.Severity()
}

// bySeverity orders harms by ascending severity. Failures are worse than delays of the same severity.
func bySeverity(a, b measured) int {
	switch {
	case a.Severity() != b.Severity():
		return cmp.Compare(a.Severity(), b.Severity())
	case a.Kind == harm.Slow && b.Kind == harm.Slow:
		return cmp.Compare(a.AddedSeconds/a.Requests/a.UsualSeconds, b.AddedSeconds/b.Requests/b.UsualSeconds)
	case a.Kind == harm.Slow:
		return -1
	case b.Kind == harm.Slow:
		return 1
	}
	return cmp.Compare(a.Harmed/a.Requests, b.Harmed/b.Requests)
}

// combined returns the mean of the series of all instances, which report at different times.
func (m measured) combined() *evidence.Series {
	first := m.series[0]
	out := &evidence.Series{Entity: first.Entity, Peer: first.Peer, Operation: first.Operation, Signal: evidence.Errors, Unit: first.Unit}
	if m.Kind == harm.Slow {
		out.Signal = evidence.Latency
	}

	interval := time.Minute
	for _, p := range m.series {
		out.Times = evidence.Union(out.Times, p.Times)
		interval = min(interval, baseline.Interval(p.Times)*9/10) // excludes the previous point despite jitter
	}

	for _, t := range out.Times {
		out.Values = append(out.Values, summarize(m.series, 0, evidence.Range{Start: t.Add(-max(interval, time.Second)), End: t}).mean)
	}
	return out
}

// harmsOf returns the harms to each affected operation of an entity or, if none stands out, to the
// entity as a whole.
func (f *finder) harmsOf(g *group, entity string, w symptom.Window) (harms []measured) {
	hasFailures := slices.ContainsFunc(g.episodes, isFailure)
	hasDelays := !g.episodes.all(isFailure)

	byOperation := f.requestSeries(entity, w.Fault)
	for _, operation := range slices.Backward(slices.Sorted(maps.Keys(byOperation))) {
		// The route /pay of a metric has the same requests as the span name "POST /pay", which sorts later.
		isCounted := slices.ContainsFunc(harms, func(m measured) bool {
			return operation == "" || strings.HasSuffix(m.Entry.Operation, " "+operation)
		})
		if isCounted {
			continue
		}

		h := harm.Harm{Entry: &evidence.Entry{Entity: entity, Operation: operation}, Window: w}
		if m, ok := failures(h, byOperation[operation][symptom.Errors]); ok && hasFailures {
			harms = append(harms, m)
		}
		if m, ok := delays(h, byOperation[operation][symptom.Latency]); ok && hasDelays {
			harms = append(harms, m)
		}
	}
	return harms
}

// requestSeries returns, by operation, the series that cover each request to an entity once: those derived
// from spans, or else those of one metric. Metrics take precedence if they have failures in r that the
// spans lack.
func (f *finder) requestSeries(entity string, r evidence.Range) map[string]map[symptom.Kind][]*series.Prepared {
	spansLackErrors := slices.ContainsFunc(f.Prepared, func(p series.Prepared) bool {
		return p.Entity == entity && p.ExceedsSpanErrors(f.Prepared, r)
	})

	byOperation := map[string]map[symptom.Kind][]*series.Prepared{}
	for i := range f.Prepared {
		p := &f.Prepared[i]
		isRequests := p.Kind == symptom.Latency || p.Kind == symptom.Errors && p.Ratio
		isRedundant := p.Source == evidence.Spans && p.Instance != "" || spansLackErrors && p.Signal == evidence.Errors
		if p.Entity != entity || !isRequests || isRedundant {
			continue
		}

		if byOperation[p.Operation] == nil {
			byOperation[p.Operation] = map[symptom.Kind][]*series.Prepared{}
		}

		if all := byOperation[p.Operation]; p.Source == evidence.Spans {
			all[p.Kind] = []*series.Prepared{p}
		} else if len(all[p.Kind]) == 0 || all[p.Kind][0].Name == p.Name {
			all[p.Kind] = append(all[p.Kind], p)
		}
	}
	return byOperation
}

// failures completes h with the failed requests in excess of the baseline.
func failures(h harm.Harm, ratios []*series.Prepared) (m measured, ok bool) {
	before := summarize(ratios, 0, h.Window.Baseline...)
	during := summarize(ratios, 0, h.Window.Fault)

	h.Kind = harm.Failed
	h.Requests = max(during.requests, 1)
	h.Harmed = (during.mean - before.mean) * h.Requests
	m = measured{Harm: h, counted: during.requests > 0, series: ratios}

	// The number of usual failures has a Poisson distribution.
	isChance := m.counted && h.Harmed < max(harm.MinHarmed, 3*math.Sqrt(before.mean*h.Requests))
	return m, h.Harmed > 0 && !isChance
}

// delays completes h with the requests in slow intervals.
func delays(h harm.Harm, latencies []*series.Prepared) (m measured, ok bool) {
	usual := summarize(latencies, 0, h.Window.Baseline...).mean
	during := summarize(latencies, baseline.LatencyFactor*usual, h.Window.Fault)

	h.Kind = harm.Slow
	h.Requests = max(during.requests, 1)
	h.Harmed = during.above * h.Requests
	h.UsualSeconds = usual
	h.AddedSeconds = (during.mean - usual) * h.Requests
	m = measured{Harm: h, counted: during.requests > 0, series: latencies}

	isSlow := usual > 0 && during.mean >= baseline.LatencyFactor*usual
	isChance := m.counted && h.Harmed < harm.MinHarmed
	return m, isSlow && h.Harmed > 0 && !isChance
}

// summary describes the points of some series, weighted by their counts. requests is 0 without counts.
type summary struct {
	mean, requests float64
	// above is the share of the points that exceed a limit.
	above float64
}

func summarize(all []*series.Prepared, limit float64, ranges ...evidence.Range) (s summary) {
	var total float64
	for _, p := range all {
		for _, r := range ranges {
			for i, to := p.Bounds(r); i < to; i++ {
				weight := 1.0
				if len(p.Counts) > 0 {
					weight = p.Counts[i]
					s.requests += weight
				}

				total += weight
				s.mean += weight * p.Values[i]
				if p.Values[i] > limit {
					s.above += weight
				}
			}
		}
	}
	if total > 0 {
		s.mean /= total
		s.above /= total
	}
	return s
}
