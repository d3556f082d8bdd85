package flow

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// commonShare is the share of an entity's outgoing edges from which their delay is its own.
const commonShare = 0.75

// assignOwners attributes the delay of a call to the callee, unless the caller delays all its edges
// or the other callers of the callee have no delay.
func assignOwners(delays []*delay) {
	var from, to groups[string, *delay]
	for _, d := range delays {
		d.owner = d.entity
		if d.kind == symptom.Transit || d.kind == symptom.CallLatency {
			d.owner = d.peer
			from.add(d.entity, d)
			to.add(d.peer, d)
		}
	}
	for entity, outgoing := range from.all() {
		all := delaysAllEdges(to.get(entity), outgoing)
		several := len(filter(outgoing, (*delay).present)) > 1
		for _, d := range outgoing {
			confirms := func(o *delay) bool { return o.entity != entity && o.present() && o.similar(d) }
			// Without a baseline, the delays of the caller's other edges may be undetected.
			unverified := d.byPeers || d.before.n < initialSamples
			onlyThisCaller := d.kind == symptom.Transit && slices.ContainsFunc(to.get(d.peer), d.contradictedBy)
			if (all || (several || unverified) && onlyThisCaller) && !slices.ContainsFunc(to.get(d.peer), confirms) {
				d.owner = entity
			}
		}
	}
}

// contradictedBy reports whether the calls of another edge are clearly less often slow.
func (d *delay) contradictedBy(o *delay) bool {
	return o.during.ratio() < maxNormalShare*d.during.ratio() && fisher(o.during, d.during) >= confinedSignificance
}

// similar allows for a different number of round trips over one slow link.
func (d *delay) similar(o *delay) bool {
	const maxRoundTrips = 4
	a, b := d.slow-d.usual, o.slow-o.usual
	return max(a, b) <= maxRoundTrips*min(a, b)
}

// delaysAllEdges reports whether nearly all outgoing edges of an entity are delayed, and a second
// edge has a delay similar to the largest. Calls to a single slow store do not suffice, because they
// also cause queueing in front of their caller.
func delaysAllEdges(incoming, outgoing []*delay) bool {
	delayed := filter(outgoing, (*delay).present)
	normal := filter(outgoing, func(d *delay) bool { return !d.present() && d.during.n >= minTrials && d.during.ratio() < minAffected })
	if len(delayed) == 0 || float64(len(delayed)) < commonShare*float64(len(delayed)+len(normal)) {
		return false
	}
	largest := slices.MaxFunc(delayed, byExcess)
	if slices.ContainsFunc(delayed, func(d *delay) bool { return d.kind == symptom.Transit }) {
		delayed = append(delayed, filter(incoming, (*delay).present)...)
	}
	return slices.ContainsFunc(delayed, func(d *delay) bool { return d.peer != largest.peer && d.similar(largest) })
}
