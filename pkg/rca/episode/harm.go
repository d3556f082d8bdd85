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
	harms map[*series.Prepared]harm.Harm
}

func newCoverage(s *evidence.Snapshot, prepared []series.Prepared) coverage {
	c := coverage{serves: map[string]bool{}, measured: map[string]bool{}, since: map[string]evidence.Time{}, harms: map[*series.Prepared]harm.Harm{}}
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
	if !h.Matters(f.known(e.Entity)) {
		return e
	}

	e.Evidence = false
	e.Shows = h
	return e
}

// harmIn returns the harm that an episode of p would show. It has no kind if p does not measure harm.
func (f *finder) harmIn(p *series.Prepared, e Episode) harm.Harm {
	isSlow := p.Kind == symptom.Latency || p.Kind == symptom.CallLatency
	isFailed := p.Kind == symptom.Errors || p.Kind == symptom.CallErrors

	switch {
	case isSlow:
		return f.inMetric(harm.Slow, p)
	case isFailed && p.Ratio:
		return f.inMetric(harm.Failed, p)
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
func (f *finder) inMetric(kind harm.Kind, p *series.Prepared) harm.Harm {
	instances := f.instancesOf(p)
	if h, ok := f.harms[instances[0]]; ok {
		return h
	}

	var all []*evidence.Series
	for _, instance := range instances {
		all = append(all, &instance.Series)
	}

	h := harm.InMetric(kind, all, p.Quantile)
	h.Metric.Outgoing = p.Client && p.Peer == ""
	f.harms[instances[0]] = h
	return h
}

// instancesOf returns the series that cover each request of the measure of p once.
func (f *finder) instancesOf(p *series.Prepared) (instances []*series.Prepared) {
	for i := range f.prepared {
		other := &f.prepared[i]
		isSameTopic := other.Entity == p.Entity && other.Kind == p.Kind && other.Peer == p.Peer && other.Operation == p.Operation
		isSameMetric := other.Name == p.Name && other.Ratio == p.Ratio
		if isSameTopic && isSameMetric && maps.Equal(other.Measure(other.Attributes), p.Measure(p.Attributes)) {
			instances = append(instances, other)
		}
	}
	return instances
}
