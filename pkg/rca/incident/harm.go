package incident

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// slowFactor is the multiple of the usual duration from which a request is slow.
	slowFactor = 1.5
	// minAffected is the number of requests below which a share is chance.
	minAffected = 5
)

// harm describes the requests of an operation or service, or the messages of a queue, during a fault.
// Without counts, requests is 1 and the others are shares.
type harm struct {
	operation string
	// failed and slow count the requests in excess of the baseline.
	requests, failed, slow float64
	// slowdown is the factor of the mean duration, and delay the seconds added to a slow request.
	slowdown, delay float64
	counted         bool
	// errors and latencies have the series behind failed and slow, at most one per instance.
	errors, latencies []*series.Prepared
}

func (h harm) isZero() bool { return h.failed == 0 && h.slow == 0 }

// worstSeries returns the error ratio or latency of the most severe harm that has lasted for d, or nil.
func worstSeries(harms []harm, d time.Duration) *evidence.Series {
	harms = slices.DeleteFunc(harms, harm.isZero)
	if len(harms) == 0 {
		return nil
	}

	level := func(h harm) int { return slices.Index([]Severity{Info, Warning, Critical}, h.severity(d)) }
	worst := slices.MaxFunc(harms, func(a, b harm) int {
		return cmp.Or(level(a)-level(b), cmp.Compare(a.failed/a.requests, b.failed/b.requests), cmp.Compare(a.slowdown, b.slowdown))
	})
	if worst.slow == 0 || worst.failed >= warningFailures*worst.requests {
		return combine(worst.errors, evidence.Errors)
	}
	return combine(worst.latencies, cmp.Or(worst.latencies[0].Signal, evidence.Latency))
}

// combine returns the mean of the series of several instances, which report at different times.
func combine(all []*series.Prepared, signal evidence.Signal) *evidence.Series {
	out := &evidence.Series{Entity: all[0].Entity, Peer: all[0].Peer, Operation: all[0].Operation, Signal: signal, Unit: all[0].Unit}
	interval := time.Minute
	for _, p := range all {
		out.Times = evidence.Union(out.Times, p.Times)
		interval = min(interval, baseline.Interval(p.Times)*9/10) // excludes the previous point despite jitter
	}

	for _, t := range out.Times {
		out.Values = append(out.Values, summarize(all, 0, evidence.Range{Start: t.Add(-max(interval, time.Second)), End: t}).mean)
	}
	return out
}

// harmOf returns the harm to each affected operation of an entity or, if none stands out, to the
// entity as a whole.
func (f *finder) harmOf(g *group, entity string, w symptom.Window) (harms []harm) {
	// The series that cover each request once: those derived from spans, or else those of one metric.
	// Metrics also take precedence if they have failures that the spans lack.
	spansLackErrors := slices.ContainsFunc(f.Prepared, func(p series.Prepared) bool {
		return p.Entity == entity && p.ExceedsSpanErrors(f.Prepared, w.Fault)
	})
	byOperation := map[string]map[symptom.Kind][]*series.Prepared{}
	for i := range f.Prepared {
		p := &f.Prepared[i]
		isRequests := p.Kind == symptom.Latency || p.Kind == symptom.Errors && p.Ratio
		if p.Entity != entity || !isRequests || p.Source == evidence.Spans && p.Instance != "" {
			continue
		}
		if spansLackErrors && p.Signal == evidence.Errors {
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

	hasFailures := slices.ContainsFunc(g.episodes, isFailure)
	hasDelays := !g.episodes.all(isFailure)
	for _, operation := range slices.Backward(slices.Sorted(maps.Keys(byOperation))) {
		if operation == "" && len(harms) > 0 {
			break
		}

		h := harm{operation: operation}
		if hasFailures {
			h.addFailures(byOperation[operation][symptom.Errors], w)
		}
		if hasDelays {
			h.addDelays(byOperation[operation][symptom.Latency], w, f.slowShare(entity, operation, w))
		}
		// The route /pay of a metric has the same requests as the span name "POST /pay", which sorts later.
		if !h.isZero() && !slices.ContainsFunc(harms, func(o harm) bool { return strings.HasSuffix(o.operation, " "+operation) }) {
			harms = append(harms, h)
		}
	}
	return harms
}

// harmOfQueues returns the harm to each queue whose messages wait longer than usual.
func (f *finder) harmOfQueues(g *group, w symptom.Window) (harms []harm) {
	for i := range f.Prepared {
		p := &f.Prepared[i]
		isLate := func(e episode.Episode) bool {
			return e.Kind == p.Kind && e.Entity == p.Entity && e.Peer == p.Peer && f.isBacklog(e)
		}
		if p.Kind == symptom.Transit && slices.ContainsFunc(g.episodes, isLate) {
			var h harm
			h.addDelays([]*series.Prepared{p}, w, 1)
			harms = append(harms, h)
		}
	}
	return harms
}

func (h *harm) addFailures(ratios []*series.Prepared, w symptom.Window) {
	before := summarize(ratios, 0, w.Baseline...)
	during := summarize(ratios, 0, w.Fault)
	h.setRequests(during)
	failed := (during.mean - before.mean) * h.requests
	// The number of usual failures has a Poisson distribution.
	if failed > 0 && (!h.counted || failed >= max(minAffected, 3*math.Sqrt(before.mean*h.requests))) {
		h.failed = failed
		h.errors = ratios
	}
}

// addDelays counts the requests in slow intervals, but at most the share limit of all requests.
func (h *harm) addDelays(latencies []*series.Prepared, w symptom.Window, limit float64) {
	usual := summarize(latencies, 0, w.Baseline...).mean
	during := summarize(latencies, slowFactor*usual, w.Fault)
	h.setRequests(during)
	share := min(during.above, limit)
	if usual <= 0 || during.mean < slowFactor*usual || share <= 0 || h.counted && share*h.requests < minAffected {
		return
	}

	h.slow = share * h.requests
	h.latencies = latencies
	h.slowdown = during.mean / usual
	if latencies[0].Unit == "s" {
		h.delay = (during.mean - usual) / share
	}
}

func (h *harm) setRequests(s summary) {
	h.requests = max(h.requests, s.requests, 1)
	h.counted = h.counted || s.requests > 0
}

// slowShare returns the share of the sampled requests to an operation that are slower than nearly all
// of the baseline. It returns 1 if there are too few.
func (f *finder) slowShare(entity, operation string, w symptom.Window) float64 {
	const minSamples, usualQuantile = 20, 0.95
	var before, during, weights []float64

	for _, t := range f.Snapshot.Traces {
		i := slices.IndexFunc(t.Spans, func(s evidence.Span) bool { return s.Entity == entity && s.Name == operation && s.Marks == 0 })
		switch {
		case i < 0:
		case w.Fault.Contains(t.Start):
			during = append(during, t.Spans[i].Duration.Seconds())
			weights = append(weights, max(t.Weight, 1))
		case !t.Spans[i].Failed && w.InBaseline(t.Start):
			before = append(before, t.Spans[i].Duration.Seconds())
		}
	}
	if min(len(before), len(during)) < minSamples {
		return 1
	}
	slices.Sort(before)
	var slow, total float64
	for i, duration := range during {
		total += weights[i]
		if duration > before[int(usualQuantile*float64(len(before)))] {
			slow += weights[i]
		}
	}
	return (slow/total - (1 - usualQuantile)) / usualQuantile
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
