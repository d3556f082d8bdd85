package flow

import (
	"regexp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// deniedPattern matches the rejections that a well-formed request gets if the callee is misconfigured.
var deniedPattern = regexp.MustCompile(`(?i)^(HTTP 4(0[1345]|10)|gRPC status (5|7|16|not_?found|permission_?denied|unauthenticated))$`)

func isRejected(s *evidence.Span) bool { return !s.Failed && s.Error != "" }

// responder returns the entity whose response s records, or "".
func (x *index) responder(s *evidence.Span) string {
	switch {
	case s.Kind == kindServer:
		return s.Entity
	case s.Kind == kindClient && !x.traced[s.Peer]:
		return s.Peer
	}
	return ""
}

// includeRejections returns traces in which the rejections that replace successful requests are no
// longer excluded. Denials among them are failures, unless the trace already has one; the ranking
// then decides between the caller and the callee. It does not modify its argument.
func (x *index) includeRejections(traces []evidence.Trace) []evidence.Trace {
	// A request that matches no route has another name, so each entity is also tested as a whole.
	var responses groups[operation, trial]
	for i := range traces {
		for j := range traces[i].Spans {
			s := &traces[i].Spans[j]
			if entity := x.responder(s); x.rejects[entity] && (isRejected(s) || s.Marks&spanclass.Excluded == 0) {
				r := &request{Span: s, trace: &traces[i]}
				for _, op := range []operation{{entity, s.Name}, {entity, ""}} {
					*responses.at(op) = trials(responses.get(op)).with(r, isRejected(s))
				}
			}
		}
	}
	var periods groups[operation, evidence.Range]
	for op, ts := range responses.all() {
		for _, r := range filter(trials(ts).runs(), trials(ts).replacesSuccesses) {
			period := r.extent()
			if r.ongoing() {
				period.End = ts[len(ts)-1].time()
			}
			if op.name != "" || trials(ts).removesRoute(r) {
				periods.add(op, period)
			}
		}
	}
	if len(periods.keys) == 0 {
		return traces
	}
	out := slices.Clone(traces)
	for i := range out {
		x.includeIn(&out[i], &periods)
	}
	return out
}

func (x *index) includeIn(t *evidence.Trace, periods *groups[operation, evidence.Range]) {
	replaces := func(op operation) bool {
		return slices.ContainsFunc(periods.get(op), func(r evidence.Range) bool { return r.Contains(t.Start) })
	}
	hasFailure := slices.ContainsFunc(t.Spans, func(s evidence.Span) bool { return s.Failed })
	t.Spans = slices.Clone(t.Spans)
	for i := range t.Spans {
		s := &t.Spans[i]
		entity := x.responder(s)
		if routed := replaces(operation{entity, s.Name}); isRejected(s) && (routed || replaces(operation{entity, ""})) {
			s.Marks &^= spanclass.Excluded
			s.Failed = !hasFailure && deniedPattern.MatchString(s.Error)
			x.denies[entity] = x.denies[entity] || s.Failed
			x.unrouted[entity] = x.unrouted[entity] || !routed
		}
	}
}

// replacesSuccesses is false if the hits of r are additional traffic, as from a crawler.
func (ts trials) replacesSuccesses(r run) bool {
	const minScore = 4 // bursts make the variance of traffic higher than that of a Poisson count
	replaced, score := ts.replacedIn(r.extent())
	return replaced > minAffected && score > minScore
}

// removesRoute reports whether many of the misses before r have span names without a miss in its
// second half. If traffic merely falls, all names continue to succeed.
func (ts trials) removesRoute(r run) bool {
	succeeds := map[string]bool{}
	for _, t := range r.period[len(r.period)/2:] {
		succeeds[t.Name] = succeeds[t.Name] || !t.hit
	}
	onset := r.extent().Start
	misses := filter(ts, func(t trial) bool { return !t.hit && t.time() <= onset && t.time() > onset.Add(-maxGap) })
	removed := filter(misses, func(t trial) bool { return !succeeds[t.Name] })
	return float64(len(removed)) > minAffected*float64(len(misses))
}
