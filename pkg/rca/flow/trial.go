package flow

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat/combin"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// evenSignificance is the significance at which a symptom is as likely present as absent. An
	// incident involves hundreds of tests.
	evenSignificance = 3
	// minGrowth is the factor by which the odds of a symptom must grow. Smaller changes are
	// significant in large samples, but follow from ordinary changes in traffic.
	minGrowth = 3
	// confinedSignificance is required of the difference between the instances of an entity, which
	// is one test per symptom.
	confinedSignificance = 3
	// maxNormalShare is the largest ratio of a normal instance relative to the affected instances.
	// Above it, the symptom is common to all of them.
	maxNormalShare = 0.2
	// jeffreysPrior is added to a count of events, so that a baseline without any has a variance.
	jeffreysPrior = 0.5
	// maxExamples bounds the traces that an observation links to.
	maxExamples = 3
)

// trial records whether a request has a symptom.
type trial struct {
	*request
	hit bool
	// repeated is set if the trial stands for several requests of its trace.
	repeated bool
}

func (t trial) time() evidence.Time { return t.trace.Start }

// trials is in time order and has one trial per trace, because the requests of a trace are not
// independent.
type trials []trial

// with appends a trial. A trace is a hit if any of its requests is.
func (ts trials) with(r *request, hit bool) trials {
	if len(ts) == 0 || ts[len(ts)-1].trace != r.trace {
		return append(ts, trial{request: r, hit: hit})
	}

	last := &ts[len(ts)-1]
	last.repeated = true
	if hit && !last.hit {
		last.request = r
		last.hit = true
	}
	return ts
}

func requestTrials(requests []*request, hit func(*request) bool) (ts trials) {
	for _, r := range requests {
		ts = ts.with(r, hit(r))
	}
	return ts
}

func callTrials(calls []*call, hit func(*call) bool) (ts trials) {
	for _, c := range calls {
		ts = ts.with(c.from, hit(c))
	}
	return ts
}

func (ts trials) hits() trials { return filter(ts, func(t trial) bool { return t.hit }) }

func (ts trials) misses() trials { return filter(ts, func(t trial) bool { return !t.hit }) }

func (ts trials) tally() (c tally) {
	for _, t := range ts {
		c.add(t)
	}
	return c
}

// tally counts trials. Tests use the counts, and effect sizes use the sampling weights.
type tally struct {
	N, Hits, Repeated int
	Weight, HitWeight float64
}

func weightOf(t *evidence.Trace) float64 { return max(t.Weight, 1) }

func (c *tally) add(t trial) {
	c.N++
	if t.repeated {
		c.Repeated++
	}

	c.Weight += weightOf(t.trace)
	if t.hit {
		c.Hits++
		c.HitWeight += weightOf(t.trace)
	}
}

func (c tally) ratio() float64 { return c.HitWeight / max(c.Weight, 1) }

// fisher returns -log10 of the one-sided p-value of Fisher's exact test for a higher ratio in b. It
// returns 0 if the ratio is not higher.
func fisher(a, b tally) float64 {
	if b.Hits*a.N <= a.Hits*b.N {
		return 0
	}

	choose := func(n, k int) float64 { return combin.LogGeneralizedBinomial(float64(n), float64(k)) }
	hits := a.Hits + b.Hits
	first := choose(a.N, a.Hits) + choose(b.N, b.Hits) - choose(a.N+b.N, hits)
	tail, term := 1.0, 1.0
	for k := b.Hits; k < min(hits, b.N); k++ {
		term *= float64((hits-k)*(b.N-k)) / float64((k+1)*(a.N-hits+k+1))
		tail += term
	}
	return -(first + math.Log(tail)) / math.Ln10
}

// comparison compares the trials of a period with a baseline.
type comparison struct {
	before, during tally
	// period has the trials that during counts.
	period trials
	// later is the number of trials after a run, or after its last hit if it may continue.
	later int
}

// compare splits trials that are either in the fault or in its baseline.
func (ts trials) compare(fault evidence.Range) (c comparison) {
	for _, t := range ts {
		if fault.Contains(t.time()) {
			c.during.add(t)
			c.period = append(c.period, t)
		} else {
			c.before.add(t)
		}
	}
	return c
}

func (c comparison) measured() bool { return c.before.N > 0 && c.during.N > 0 }

// grewBy reports whether the odds of a hit grew by more than a factor.
func (c comparison) grewBy(factor float64) bool {
	p, q := c.before.ratio(), c.during.ratio()
	return q*(1-p) > factor*p*(1-q)
}

func (c comparison) significance() float64 {
	if !c.grewBy(minGrowth) {
		return 0
	}
	return fisher(c.before, c.during)
}

// strength returns the probability that the symptom is present.
func (c comparison) strength() float64 {
	if c.switched() {
		return strengthOf(c.significance() + switchPrior)
	}
	return strengthOf(c.significance())
}

func strengthOf(significance float64) float64 {
	return 1 / (1 + math.Pow(10, evenSignificance-significance))
}

// score returns the change in standard errors of the baseline ratio.
func (c comparison) score() float64 {
	n := float64(c.before.N)
	p := (c.before.ratio()*n + jeffreysPrior) / (n + 1)
	return max(0, c.during.ratio()-c.before.ratio()) * math.Sqrt(float64(c.during.N)/(p*(1-p)))
}

// observation returns an observation of the ratio of hits, without a statement.
func (c comparison) observation(kind symptom.Kind, entity, peer string) symptom.Observation {
	o := symptom.Observation{
		Kind: kind, Entity: entity, Peer: peer, Strength: c.strength(), Score: c.score(),
		Before: c.before.ratio(), During: c.during.ratio(), Unit: "1", Requests: c.during.HitWeight,
	}
	if hits := c.period.hits(); len(hits) > 0 {
		o.Onset = hits[0].time()

		var stored []string

		for _, t := range hits {
			if !t.trace.Dropped {
				stored = append(stored, t.trace.ID)
			}
		}

		// Hits in the middle are the most likely to be typical and complete.
		n := min(len(stored), maxExamples)
		o.TraceIDs = stored[(len(stored)-n)/2:][:n]
	}
	return o
}

// confinedTo returns the instances that have the symptom if others do not have it at the same time.
func (c comparison) confinedTo() (instances []string) {
	hits := c.period.hits()
	if len(hits) == 0 {
		return nil
	}
	var byInstance groups[string, trial]
	for _, t := range c.period {
		if t.Instance != "" && t.time() >= hits[0].time() && t.time() <= hits[len(hits)-1].time() {
			byInstance.add(t.Instance, t)
		}
	}

	excess := func(ts trials) float64 { return ts.tally().ratio() - c.before.ratio() }
	var affected, normal trials
	overall := excess(c.period)
	for instance, ts := range byInstance.all() {
		if excess(ts) > overall/2 {
			affected = append(affected, ts...)
			instances = append(instances, instance)
		} else {
			normal = append(normal, ts...)
		}
	}
	if excess(normal) > maxNormalShare*excess(affected) || fisher(normal.tally(), affected.tally()) < confinedSignificance {
		return nil
	}
	slices.Sort(instances)
	return instances
}
