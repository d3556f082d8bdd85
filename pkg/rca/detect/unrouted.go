package detect

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// A request that does not reach the backend of its proxy, or the router of its server, has a name without a route, such
// as "GET". Nearly all requests of that operation are harmed, whether they are the few ordinary errors of the service
// or all its traffic. They are therefore judged as a part of the routed requests to the same owner.

// routes has the profiles of the routed operations of one service and method that reach one owner, or always fail.
type routes []*profile.Profile

// routesOf returns those to which the harmed requests of a subject would have belonged. It returns nil if its operation
// has a route, or enough successful requests of its own.
func (st *step) routesOf(s Subject) (found routes) {
	isUndelivered := s.Kind == harm.Failed || s.Kind == harm.Unanswered
	if !isUndelivered || !isServed(s.Operation) || !spanclass.LacksRoute(s.Operation.Name) {
		return nil
	}

	reachesOwner := false

	for _, op := range st.operationsOf(s.Operation.Service) {
		if p := st.Profiles[op]; isRouteOf(s.Operation, op) && (p.Seconds(s.Owner) > 0 || isChronic(p)) {
			found = append(found, p)
			reachesOwner = reachesOwner || p.Seconds(s.Owner)+p.Usual.Harmed(harm.Failed, s.Owner) > 0
		}
	}

	own := st.Profiles[s.Operation]
	if own == nil || !reachesOwner || found.answered(own) >= max(minTimed, own.Usual.Requests/2) {
		return nil
	}
	return found
}

// operationsOf returns the server and client operations of a service in the ledger, in no particular order.
func (st *step) operationsOf(service string) []profile.Operation {
	if st.byServer == nil {
		st.byServer = map[string][]profile.Operation{}

		for op := range st.Profiles {
			if isServed(op) || op.Kind == otlp.KindClient && op.Metric == "" {
				st.byServer[op.Service] = append(st.byServer[op.Service], op)
			}
		}
	}
	return st.byServer[service]
}

func isServed(op profile.Operation) bool { return op.Kind == otlp.KindServer && op.Metric == "" }

func isRouteOf(unrouted, op profile.Operation) bool {
	return op.Service == unrouted.Service && isServed(op) && spanclass.IsRouteOf(unrouted.Name, op.Name)
}

// answered returns the successful requests of an unrouted operation, except those that lack the span of a service
// on the routes. They would have had a route.
func (r routes) answered(unrouted *profile.Profile) float64 {
	requests := unrouted.Usual.Timed

	for _, c := range unrouted.Usual.Charges {
		ownWork := &evidence.Charge{Owner: c.Owner, Part: evidence.PartSelf}
		hasSpans := func(p *profile.Profile) bool { return p.Calls(ownWork) > 0 }

		if c.Part == evidence.PartDependency && slices.ContainsFunc(r, hasSpans) {
			requests -= c.Calls
		}
	}
	return requests
}

// requests returns the number of their successful usual requests. Rounding makes the sum independent of the order.
func (r routes) requests() (n float64) {
	for _, p := range r {
		n += math.Round(p.Usual.Timed)
	}
	return n
}

// failures returns the number of their usual failures.
func (r routes) failures() (n float64) {
	for _, p := range r {
		n += math.Round(p.Usual.Harmed(harm.Failed, ""))
	}
	return n
}

// shareAbove returns the share of their usual requests that take longer than some seconds.
func (r routes) shareAbove(seconds float64) float64 {
	var n float64
	for _, p := range r {
		n += math.Round(p.Usual.Durations.CountAbove(profile.Position(seconds)))
	}
	return n / max(1, r.requests())
}

// tookUsualTime reports whether the requests in a window of a charge took about as long as answered ones do. Only the
// spans of their backend are then missing.
func (r routes) tookUsualTime(c *evidence.Charge, window int) bool {
	const fastShare, slowShare = 0.1, 0.01

	if len(r) == 0 || c.Calls[window] <= 0 || c.Seconds[window] <= 0 {
		return false
	}

	seconds := c.Seconds[window] / c.Calls[window]
	isRefused := r.shareAbove(2*seconds) > 1-fastShare
	timesOut := r.shareAbove(seconds/2) < slowShare

	return !isRefused && !timesOut
}

// judgeRouted returns the requests of the window that have reached the owner of an unrouted subject on a route, and
// have succeeded. It returns none for other subjects.
func (st *step) judgeRouted(s Subject) (t Tally) {
	routed := st.routesOf(s)
	if len(routed) == 0 || !st.isSettled(s) {
		return t
	}

	for _, o := range st.byOwner[s.Owner] {
		if isRouteOf(s.Operation, o.operation) {
			t.Requests += o.timedIn(s.Owner) / max(1, o.profile.Weight)
		}
	}

	p := st.Profiles[s.Operation]
	t.expect(usualShare(historyOf(s, p, routed), p.Weight), s.Level)

	return t
}

// timedIn returns an upper bound of the timed requests of the window that have reached an owner.
func (o *observation) timedIn(owner string) (requests float64) {
	for _, c := range o.chargesOf(owner) {
		requests = max(requests, c.Calls[o.Index])
	}
	return min(requests, o.Timed[o.Index])
}

// isScan reports whether a test has rejections that are due to their callers: they replace no valid requests, and did
// not begin with an edit.
func (st *step) isScan(s Subject, t *Test) bool {
	return st.rejectsOnlyAddedRequests(s, t) && !st.isEdited(s, aroundOnset(t.Range.Start, baseline.Propagation, t.Step))
}

// rejectsOnlyAddedRequests reports whether a test has rejections in an operation that has never worked, while the other
// operations have their requests. A route that was removed has such an operation too, but its own requests stop.
func (st *step) rejectsOnlyAddedRequests(s Subject, t *Test) bool {
	p := st.Profiles[t.Operation]
	if s.Kind != harm.Rejected || p == nil {
		return false
	}

	// The earlier requests of an unrouted operation have failed, or have lost the span of their backend.
	isUnrouted := len(st.routesOf(Subject{Owner: s.Owner, Kind: harm.Failed, Operation: t.Operation})) > 0
	isShared := st.sharedRoutes[t.Operation] != nil

	if p.Usual.Requests >= minFailures && !isUnrouted && !isShared {
		return false
	}

	return st.stoppedRequests(t.Operation, t.Range.Start) < max(manyHarmed, t.Total.Harmed/2)
}

// stoppedRequests returns the number of traces that a service lacks in the operations that stopped at a time. Rare
// operations pause by chance, so they count only if no operation continues. An Istio gateway has only client
// spans, so client operations count if the rejected operation is one.
func (st *step) stoppedRequests(rejected profile.Operation, at evidence.Time) float64 {
	var frequent, rare float64

	isServing := false

	for _, op := range st.operationsOf(rejected.Service) {
		p := st.Profiles[op]
		if p.Usual.Timed < minFailures || !isServed(op) && op.Kind != rejected.Kind {
			continue
		}

		rate := p.RequestsPerSecond() / max(1, p.Weight)
		lacking := math.Round(rate * st.End.Sub(max(at, p.Seen)).Seconds())

		switch {
		case p.Seen.Sub(at) > baseline.Propagation:
			isServing = true
		case rate*at.Sub(p.Seen).Seconds() >= manyHarmed: // it had stopped earlier
		case lacking >= manyHarmed:
			frequent += lacking
		default:
			rare += lacking
		}
	}

	if isServing || st.End.Sub(at) <= 2*baseline.Propagation {
		return frequent
	}
	return frequent + rare
}
