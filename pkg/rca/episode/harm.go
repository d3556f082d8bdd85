package episode

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// coverage records how the requests of a system are measured.
type coverage struct {
	// serves has the entities that report their requests. measured also has those whose callers do.
	serves, measured map[string]bool
	// since has a time before all points of each entity.
	since map[string]evidence.Time
	// harms has the result of harm.InMetric for each set of instances, by its first series.
	harms map[metricKey]harm.Harm
}

type metricKey struct {
	first  *series.Prepared
	median bool
}

func newCoverage(s *evidence.Snapshot, prepared []series.Prepared) coverage {
	c := coverage{serves: map[string]bool{}, measured: map[string]bool{}, since: map[string]evidence.Time{}, harms: map[metricKey]harm.Harm{}}
	for i := range prepared {
		switch p := &prepared[i]; p.Kind {
		case symptom.Latency, symptom.Errors:
			c.serves[p.Entity] = true
			c.measured[p.Entity] = true
		case symptom.CallLatency, symptom.CallErrors:
			c.measured[cmp.Or(p.Peer, p.Entity)] = true
		}
	}

	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			start, entity := times[0].Add(-baseline.Resolution), s.Series[i].Entity
			c.since[entity] = min(cmp.Or(c.since[entity], start), start)
		}
	}
	return c
}

// withHarm returns e with the harm that it shows, if that matters. abnormal has the other periods of its track.
func (f *finder) withHarm(e Episode, h harm.Harm, abnormal []evidence.Range) Episode {
	e.Evidence = true
	if h.Kind == "" {
		return e
	}

	h = h.In(h.WindowOf(e.Range, slices.Concat(f.known(e.Entity), abnormal)))

	isSlowCall := e.Kind == symptom.CallLatency
	if !h.Matters(f.known(e.Entity)) || isSlowCall && !f.delaysCaller(e.Entity, h) {
		return e
	}
	if h.Kind == harm.Failed && f.isHidden(e, h) {
		h.Kind = harm.Degraded
	}

	e.Evidence = false
	e.Shows = h
	return e
}

// harmIn returns the harm that an episode of p would show. It has no kind if p does not measure harm.
func (f *finder) harmIn(p *series.Prepared, q quantity, e Episode) harm.Harm {
	isSlow := p.Kind == symptom.Latency || p.Kind == symptom.CallLatency
	isFailed := p.Kind == symptom.Errors || p.Kind == symptom.CallErrors

	switch {
	case isSlow:
		return f.inMetric(harm.Slow, p, q.median)
	case isFailed && p.Ratio:
		return f.inMetric(harm.Failed, p, false)
	case isFailed:
		return f.unmeasured(harm.Failed, p.Entity)
	case p.Kind == symptom.Lag:
		return f.unmeasured(harm.Unfinished, p.Entity)
	case f.isBadState(e):
		return f.unmeasured(harm.BadState, p.Entity)
	}
	return harm.Harm{}
}

func (f *finder) unmeasured(kind harm.Kind, entity string) harm.Harm {
	return harm.Unmeasured(kind, entity, f.since[entity])
}

// isBadState reports whether e is a fault although no request shows it. That is so if requests are not
// measured, and for a gross rise of memory or CPU usage.
func (f *finder) isBadState(e Episode) bool {
	isUnmeasured := len(f.measured) == 0
	isGross := e.Gross && f.measured[e.Entity]

	switch e.Kind {
	case symptom.ErrorLogs:
		return !f.measured[e.Entity]
	case symptom.PoolWait:
		return !f.serves[e.Entity]
	case symptom.Memory: // a leak ends in a crash, like a disk that fills up
		return isUnmeasured || isGross
	case symptom.CPU: // gauges of latency are too coarse to show that a starved service does no harm
		return isUnmeasured || isGross && !f.countsRequests(e.Entity, e.Range.Start)
	case symptom.Disk, symptom.Network, symptom.Metric:
		return isUnmeasured
	}
	return false
}

// countsRequests reports whether spans or histograms have measured the latency of an entity for long
// enough to be a baseline at time t.
func (f *finder) countsRequests(entity string, t evidence.Time) bool {
	const minBaseline = 2 * time.Minute

	for i := range f.prepared {
		p := &f.prepared[i]
		if p.Entity == entity && p.Kind == symptom.Latency && len(p.Counts) > 0 && t.Sub(p.Times[0]) >= minBaseline {
			return true
		}
	}
	return false
}

// inMetric returns the harm to the requests that p and the same series of other instances measure.
func (f *finder) inMetric(kind harm.Kind, p *series.Prepared, median bool) harm.Harm {
	instances := f.instancesOf(p)
	key := metricKey{first: instances[0], median: median}
	if h, ok := f.harms[key]; ok {
		return h
	}

	quantile := p.Quantile
	var all []*evidence.Series
	for _, instance := range instances {
		s := instance.Series
		if median && len(s.P50) > 0 {
			s.Values = s.P50
			quantile = 0.5
		}

		all = append(all, &s)
	}

	h := harm.InMetric(kind, all, quantile)
	h.Metric.Outgoing = p.Client && p.Peer == ""
	f.harms[key] = h
	return h
}

// instancesOf returns the series that cover each request of the measure of p once.
func (f *finder) instancesOf(p *series.Prepared) (instances []*series.Prepared) {
	for i := range f.prepared {
		other := &f.prepared[i]
		isSameTopic := other.Entity == p.Entity && other.Kind == p.Kind && other.Peer == p.Peer && other.Operation == p.Operation
		isSameMetric := other.Signal == p.Signal && other.Name == p.Name && other.Ratio == p.Ratio
		if !isSameTopic || !isSameMetric || !maps.Equal(other.Measure(other.Attributes), p.Measure(p.Attributes)) {
			continue
		}
		if other.Source == evidence.Spans && other.Instance == "" {
			return []*series.Prepared{other}
		}

		instances = append(instances, other)
	}
	return instances
}

// delaysCaller reports whether the requests of a service wait for its slow calls, and each call adds a relevant
// part of their usual duration. It assumes so unless the service counts its requests.
func (f *finder) delaysCaller(service string, calls harm.Harm) bool {
	if !calls.IsCounted() || !f.countsRequests(service, calls.Window.Fault.Start) {
		return true
	}

	for i := range f.prepared {
		p := &f.prepared[i]
		if p.Entity != service || p.Kind != symptom.Latency || len(p.Counts) == 0 {
			continue
		}

		requests := f.inMetric(harm.Slow, p, false).In(calls.Window)
		isRelevant := calls.AddedSeconds/calls.Requests >= (baseline.LatencyFactor-1)*requests.UsualSeconds
		if isRelevant && requests.AddedSeconds >= calls.AddedSeconds/2 {
			return true
		}
	}
	return false
}

// isHidden reports whether the failures of an episode are those of calls, and the callers count hardly any
// failed requests of their own. Retries or fallbacks then hide them.
func (f *finder) isHidden(e Episode, h harm.Harm) bool {
	// A request may make several calls that fail.
	const maxCallsPerRequest = 10

	if !h.IsCounted() {
		return false
	}

	callers := map[string]bool{}
	var failedCalls float64
	for i := range f.prepared {
		p := &f.prepared[i]
		isCall := p.Kind == symptom.CallErrors && cmp.Or(p.Peer, p.Entity) == h.Entry.Entity
		if isCall && !callers[p.Entity] && (e.Kind == symptom.CallErrors || p.Peer != "") {
			if failed, ok := f.failures(p, h.Window); ok && failed > 0 {
				callers[p.Entity] = true
				failedCalls += failed
			}
		}
	}

	var failedRequests float64
	for caller := range callers {
		failed, ok := f.failedRequests(caller, h.Window)
		if !ok {
			return false
		}

		failedRequests += failed
	}
	return 2*failedCalls >= h.Harmed && maxCallsPerRequest*failedRequests < h.Harmed
}

// failedRequests returns the most failures that a metric of a service counts in w, and whether any does.
func (f *finder) failedRequests(service string, w symptom.Window) (most float64, isCounted bool) {
	for i := range f.prepared {
		if p := &f.prepared[i]; p.Entity == service && p.Kind == symptom.Errors {
			failed, ok := f.failures(p, w)
			most = max(most, failed)
			isCounted = isCounted || ok
		}
	}
	return most, isCounted
}

// failures returns the failures beyond the baseline in all instances of p, if p counts all operations.
func (f *finder) failures(p *series.Prepared, w symptom.Window) (failed float64, ok bool) {
	if !p.Ratio || len(p.Counts) == 0 || p.Operation != "" {
		return 0, false
	}

	h := f.inMetric(harm.Failed, p, false).In(w)
	return h.Harmed, h.Requests > 0
}
