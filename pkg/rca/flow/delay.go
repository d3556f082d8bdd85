package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A sample is slow if it exceeds the usual median by the share minSlowdown, by minDelay, which is
	// the order of a scheduler time slice, and by the conventional outlier limit of slowSigmas.
	minSlowdown = 0.5
	minDelay    = 5 * time.Millisecond
	slowSigmas  = 3
	// A sample is very slow, which is evidence even with a short or no baseline, if it exceeds the
	// usual median by verySlowFactor and by noticeableDelay, from which users perceive a delay.
	verySlowFactor  = 8
	noticeableDelay = 100 * time.Millisecond
	// minTraceShare is the share of the duration of the slow traces that a delay must account for.
	// A smaller delay does not explain their latency.
	minTraceShare = 0.1
	// maxTraceFactor limits the duration of one trace in that share, relative to its slow sample,
	// so that one timeout does not hide a delay.
	maxTraceFactor = 64
	// initialSamples is the number of samples from which the first usual duration is estimated. It is
	// small because a fault may start early.
	initialSamples = 8
	// onsetError is the time by which the start of a fault may be late: one default metric interval.
	onsetError = time.Minute
	// oneSigmaBelow is the quantile from which the spread is estimated. Delays do not affect it.
	oneSigmaBelow = 0.16
	// The spread in a score is at least usual/spreadDivisor and minSpread, so that durations that
	// are nearly constant do not give huge scores.
	spreadDivisor = 10
	minSpread     = time.Millisecond
	// peerStrength limits the strength of a comparison with other edges, which may differ by design.
	peerStrength = 0.8
	// commonShare is the share of an entity's outgoing edges from which their delay is its own. It
	// tolerates an edge whose delay is too small to detect.
	commonShare = 0.75
	// maxRoundTrips is the factor by which the delays of calls over one slow link may differ.
	maxRoundTrips = 4
)

// delay is the result of testing a component for slow samples.
type delay struct {
	component
	comparison
	// owner is the entity to which the delay is attributed.
	owner string
	// usual and spread describe the baseline, and slow is the median of the slow samples.
	usual, spread, slow time.Duration
	// excess is the added time on the critical paths, and traceTime the duration of those traces, both
	// in weighted seconds.
	excess, traceTime float64
	// byPeers is true if other edges serve as the baseline.
	byPeers bool
	// query is the database statement that takes the most time in the slow samples, if any.
	query string
}

func verySlow(usual time.Duration) time.Duration {
	return max(verySlowFactor*usual, usual+noticeableDelay)
}

func (d *delay) present() bool { return d.strength() >= presentStrength }

func byExcess(a, b *delay) int { return cmp.Compare(a.excess, b.excess) }

// material reports whether the delay matters to the traces that have it.
func (d *delay) material() bool { return d.present() && d.excess > minTraceShare*d.traceTime }

// testDelay tries a limit for mild delays and one for large delays. The latter also finds rare delays
// and tolerates a baseline that includes the start of the fault.
func testDelay(c component, ss samples, fault evidence.Range) *delay {
	before := filter(ss, func(s sample) bool { return !fault.Contains(s.time()) })
	d := &delay{component: c, usual: before.quantile(median)}
	d.spread = d.usual - before.quantile(oneSigmaBelow)
	limit := d.usual + max(time.Duration(minSlowdown*float64(d.usual)), minDelay, slowSigmas*d.spread)
	d.comparison = ss.above(limit).compare(fault)
	usual := min(d.usual, ss.initial())
	if large := ss.above(verySlow(usual)).compareAround(fault); large.significance() > d.significance() {
		d.comparison = large
		d.usual = usual
		d.spread = min(d.spread, usual)
		limit = verySlow(usual)
	}
	d.addExcess(ss, fault, limit)
	return d
}

// replacesCalls reports whether the requests with more self time take hardly longer than before. Their calls have then
// lost their spans.
func (d *delay) replacesCalls(ss samples, fault evidence.Range) bool {
	var before, slow samples

	for _, s := range ss {
		whole := sample{request: s.request, total: s.request.Duration, count: 1}

		switch {
		case s.count > 1:
		case s.time() < min(fault.Start, d.extent().Start):
			before = append(before, whole)
		case fault.Contains(s.time()) && s.total >= d.slow:
			slow = append(slow, whole)
		}
	}

	return len(slow) > 0 && slow.quantile(lowerQuartile)-before.quantile(median) < (d.slow-d.usual)/2
}

func (ss samples) initial() time.Duration {
	return ss[:min(len(ss), initialSamples)].quantile(lowerQuartile)
}

// testAgainstPeers compares the transit time of an edge without a baseline with that of the other
// edges, given one typical sample of each.
func testAgainstPeers(c component, ss, peers samples, fault evidence.Range) *delay {
	usual := peers.quantile(lowerQuartile)
	d := &delay{component: c, usual: usual, spread: usual, byPeers: true}
	d.comparison = ss.above(verySlow(usual)).compare(fault)
	d.before = peers.above(verySlow(usual)).misses().tally()
	d.addExcess(ss, fault, verySlow(usual))
	return d
}

// addExcess describes the samples of the fault that exceed limit.
func (d *delay) addExcess(ss samples, fault evidence.Range, limit time.Duration) {
	slow := filter(ss, func(s sample) bool { return fault.Contains(s.time()) && s.mean() > limit })
	d.slow = slow.quantile(median)
	byQuery := map[string]time.Duration{}
	for _, s := range slow {
		t := s.request.trace
		// The limits keep a few unrelated timeouts from dominating the sums.
		added := min(s.critical, (min(s.mean(), verySlowFactor*d.slow)-d.usual)*time.Duration(s.count))
		d.excess += weightOf(t) * added.Seconds()
		d.traceTime += weightOf(t) * min(t.Spans[0].Duration, maxTraceFactor*s.total).Seconds()
		for _, c := range s.request.calls {
			if d.component != c.latency() {
				continue
			}

			byQuery[c.Query] += c.Duration
			if byQuery[c.Query] > byQuery[d.query] {
				d.query = c.Query
			}
		}
	}
}

func (x *index) delays(fault evidence.Range) (delays []*delay) {
	t := x.timings()
	var transits samples
	for c, ss := range t.all() {
		if c.kind == symptom.Transit {
			transits = append(transits, sample{request: ss[0].request, total: samples(ss).quantile(median), count: 1})
		}
	}

	for c, ss := range t.all() {
		d := testDelay(c, ss, fault)
		if c.kind == symptom.SelfTime && d.present() && d.replacesCalls(ss, fault) {
			continue
		}

		shortBaseline := d.before.N < minTrials || fault.Start.Sub(ss[0].time()) < onsetError
		if c.kind == symptom.Transit && !d.present() && shortBaseline {
			if p := testAgainstPeers(c, ss, transits, fault); p.switched() || d.before.N == 0 {
				d = p
			}
		}
		if d.measured() {
			delays = append(delays, d)
		}
	}
	assignOwners(delays)
	return delays
}

// assignOwners attributes the delay of a call to the callee, unless the caller delays all its edges
// or the other callers of the callee have no delay.
func assignOwners(delays []*delay) {
	var from, to groups[string, *delay]
	for _, d := range delays {
		d.owner = d.entity
		if d.onEdge() {
			from.add(d.entity, d)
			to.add(d.peer, d)
		}
	}

	for entity, outgoing := range from.all() {
		all := delaysAllEdges(to.get(entity), outgoing)
		for _, d := range outgoing {
			if !all && !(d.kind == symptom.Transit && d.onlySlowCaller(to.get(d.peer))) {
				d.owner = d.peer
			}
		}
	}
}

// onlySlowCaller reports whether d is the only delay among the edges to its peer, and the calls of
// another edge are clearly less often slow.
func (d *delay) onlySlowCaller(incoming []*delay) bool {
	return len(filter(incoming, (*delay).present)) == 1 && slices.ContainsFunc(incoming, func(o *delay) bool {
		return o.during.ratio() < maxNormalShare*d.during.ratio() && fisher(o.during, d.during) >= confinedSignificance
	})
}

// delaysAllEdges reports whether nearly all outgoing edges of an entity are delayed, and a second
// edge has a delay similar to the largest. Calls to a single slow store do not suffice, because they
// also cause queueing in front of their caller.
func delaysAllEdges(incoming, outgoing []*delay) bool {
	delayed := filter(outgoing, (*delay).present)
	normal := filter(outgoing, func(d *delay) bool { return !d.present() && d.during.N >= minTrials && d.during.ratio() < minAffected })
	if len(delayed) == 0 || float64(len(delayed)) < commonShare*float64(len(delayed)+len(normal)) {
		return false
	}

	largest := slices.MaxFunc(delayed, byExcess)
	if slices.ContainsFunc(delayed, func(d *delay) bool { return d.kind == symptom.Transit }) {
		delayed = append(delayed, filter(incoming, (*delay).present)...)
	}
	return slices.ContainsFunc(delayed, func(d *delay) bool {
		a, b := d.slow-d.usual, largest.slow-largest.usual
		return d.peer != largest.peer && max(a, b) <= maxRoundTrips*min(a, b)
	})
}

func (x *index) observeDelays(w symptom.Window) (observations []symptom.Observation) {
	var byOwner groups[string, *delay]
	delays := filter(x.delays(w.Fault), (*delay).material)
	for _, d := range delays {
		byOwner.add(d.owner, d)
	}

	excess := func(d *delay) float64 { return d.excess }
	for owner, own := range byOwner.all() {
		share := sum(own, excess) / sum(delays, excess)
		part := slices.MaxFunc(own, byExcess).observe()
		part.Strength *= min(1, share/fullShare)
		whole := part
		whole.Kind = symptom.CriticalPath
		whole.Entity = owner
		whole.Peer = ""
		whole.Score = share
		whole.Statement = fmt.Sprintf("%s accounts for %.0f%% of the time added to the critical paths of traces.", nameOf(owner), 100*share)
		observations = append(observations, whole, part)
	}
	return x.withAbsent(observations, w, symptom.CriticalPath, "%s adds no time to the critical paths of traces.")
}

func (d *delay) observe() symptom.Observation {
	o := d.observation(d.kind, d.entity, d.peer)
	o.Before = d.usual.Seconds()
	o.During = d.slow.Seconds()
	o.Unit = "s"
	o.Score = float64(d.slow-d.usual) / float64(max(d.spread, d.usual/spreadDivisor, minSpread))
	reference := "before"
	if d.byPeers {
		o.Strength = min(o.Strength, peerStrength)
		o.Onset = 0
		reference = "between other services"
	}

	o.Statement = fmt.Sprintf("The %s is about %s in %d of %d sampled traces, compared with %s %s.",
		d.component, formatDuration(d.slow), d.during.Hits, d.during.N, formatDuration(d.usual), reference)
	o.Query = d.query
	if d.period[0].Entity == d.owner {
		o.Instances = d.confinedTo()
	}
	if d.owner == d.entity && d.onEdge() {
		o.Kind = symptom.Transit
		o.Peer = ""
		o.Query = ""
		o.Statement += fmt.Sprintf(" A comparison with other calls locates the delay at %s.", nameOf(d.owner))
	}
	return o
}
