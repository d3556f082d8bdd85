package flow

import (
	"regexp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// minReplacedScore is the decrease of successes, in standard deviations, that shows their replacement.
// It exceeds the usual 3 because traffic varies more than a Poisson count.
const minReplacedScore = 4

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
	out := slices.Clone(traces)
	var responses groups[operation, trial]
	for i, t := range traces {
		if slices.ContainsFunc(t.Spans, func(s evidence.Span) bool { return isRejected(&s) }) {
			out[i].Spans = slices.Clone(t.Spans)
		}

		for j := range t.Spans {
			s := &out[i].Spans[j]
			if entity := x.responder(s); x.rejects[entity] && (isRejected(s) || s.Marks&spanclass.Excluded == 0) {
				r := &request{Span: s, trace: &traces[i]}
				// A request that matches no route has another name, so each entity is also tested as a whole.
				for _, op := range []operation{{entity, s.Name}, {entity, ""}} {
					*responses.at(op) = trials(responses.get(op)).with(r, isRejected(s))
				}
			}
		}
	}

	for op, group := range responses.all() {
		ts := trials(group)
		for _, r := range ts.runs() {
			// A crawler adds rejections without taking successes away.
			replaced, score := ts.replacedIn(r.extent())
			if replaced > minAffected && score > minReplacedScore && (op.name != "" || ts.removesRoute(r)) {
				x.include(op, ts, r)
			}
		}
	}
	return out
}

// include updates the rejected spans of r, and those after it if it is ongoing.
func (x *index) include(op operation, ts trials, r comparison) {
	x.unrouted[op.entity] = x.unrouted[op.entity] || op.name == ""

	for _, t := range ts.hits() {
		if r.extent().Contains(t.time()) || r.ongoing() && t.time() > r.extent().End {
			hasFailure := slices.ContainsFunc(t.trace.Spans, func(s evidence.Span) bool { return s.Failed })
			t.Marks &^= spanclass.Excluded
			t.Failed = !hasFailure && deniedPattern.MatchString(t.Error)
		}
	}
}

// removesRoute reports whether many of the misses before r have span names without a miss in its
// second half. If traffic merely falls, all names continue to succeed.
func (ts trials) removesRoute(r comparison) bool {
	succeeds := map[string]bool{}
	for _, t := range r.period[len(r.period)/2:] {
		succeeds[t.Name] = succeeds[t.Name] || !t.hit
	}

	onset := r.extent().Start
	misses := filter(ts, func(t trial) bool { return !t.hit && t.time() <= onset && t.time() > onset.Add(-maxGap) })
	removed := filter(misses, func(t trial) bool { return !succeeds[t.Name] })
	return float64(len(removed)) > minAffected*float64(len(misses))
}
