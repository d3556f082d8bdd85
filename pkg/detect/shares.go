package detect

import (
	"time"

	"github.com/triflow/triflow/pkg/entity"
)

// testShares tests whether the share of the requests of an operation that have a harm has grown.
func (w *window) testShares(watched []Subject) {
	w.keepReferences(watched)

	for _, c := range w.operations {
		c.followStreak()

		for i := range c.harms {
			if h := &c.harms[i]; h.count > 0 {
				w.testShare(c, h.Harm)
				w.testChronic(c, h.Harm)
			}
		}
	}

	for _, s := range watched {
		if floorOf(s.Harm) == 0 {
			continue
		}

		c := w.find(w.profile.byKey[s.Operation])
		if c == nil {
			// Some operations exist only during a fault, such as a request that fails before it is routed.
			if w.hasOnlySuccesses(s.Service) {
				w.observe(&Observation{Subject: s, IsIndirect: true})
			}

			continue
		}

		if s.Variant == Chronic {
			s.Variant = ""

			if h := c.harm(s.Harm); h == nil || h.count <= 0 {
				w.testChronic(c, s.Harm)
			}
		} else if h := c.harm(s.Harm); h == nil || h.count <= 0 {
			w.testShare(c, s.Harm)
		}
	}
}

// reference is the usual share of a harm at the time at which its test began.
type reference struct {
	Share float64
	Since int64
}

// reference returns the share with which a test compares. A small fault needs minutes to fire, and a young profile would
// learn it meanwhile. So a test keeps the share with which it has begun, for a while.
func (w *window) reference(s Subject, current float64) float64 {
	r, isKept := w.profile.References[s]
	if !isKept {
		r = reference{Share: current, Since: w.End}
		w.profile.References[s] = r
	}

	// Users cause rejections, so their usual share changes.
	if s.Kind == Rejected || w.End-r.Since > referenceTime.Milliseconds() {
		return current
	}

	return min(current, r.Share)
}

// keepReferences forgets the references of the tests that have ended.
func (w *window) keepReferences(watched []Subject) {
	kept := map[Subject]reference{}

	for _, s := range watched {
		if r, isKept := w.profile.References[s]; isKept {
			kept[s] = r
		}
	}

	w.profile.References = kept
}

// hasOnlySuccesses reports whether a service has handled requests or jobs, of which none has failed.
func (w *window) hasOnlySuccesses(service string) bool {
	var requests, failed float64

	for _, class := range []Class{Request, Job} {
		if c := w.find(w.profile.byKey[Operation{Class: class, Service: service}]); c != nil {
			requests += c.requests
			failed += c.failed
		}
	}

	return requests > 0 && failed <= 0
}

// floorOf returns the lowest share of a harm that counts as normal, or 0 for a harm that is no share of requests.
func floorOf(h Harm) float64 {
	switch h.Kind {
	case Failed, Degraded:
		return failureFloor
	case Rejected, FailingWork, Unanswered:
		return rejectionFloor
	case Unfinished:
		return stallFloor
	case LostContext, LostTelemetry:
		return absenceFloor
	case Slow:
	default:
		return 0
	}

	switch h.Variant {
	case Delayed:
		return delayFloor
	case Stalled:
		return stallFloor
	}

	return slowFloor
}

// tally returns the counts of the window for one harm.
func (c *totals) tally(h Harm) Tally {
	var t Tally
	if c.timed != nil {
		t = *c.timed
	}

	t.Requests = max(0, c.requests)
	t.UsualRequests = c.op.recentRate() * c.sinceLast

	if own := c.harm(h); own != nil {
		t.Harmed = max(0, own.count)
		t.AddedSeconds = max(0, own.addedSeconds)
	}

	t.Requests = max(t.Requests, t.Harmed)

	known := c.op.known()
	t.Expected = t.Requests * ratio(known.Harmed[h], known.Requests)

	return t
}

func (c *counts) observation(h Harm) *Observation {
	o := &Observation{Subject: Subject{c.op.Key, h}, Tally: c.tally(h)}

	if own := c.harm(h); own != nil {
		o.Examples = own.examples
		o.Time = own.time
	}

	return o
}

func (w *window) testShare(c *counts, h Harm) {
	o := c.observation(h)

	// A request that another fault has ended says nothing about this harm.
	if o.Harmed == 0 && c.op.Key.Class == Entry && c.failed >= c.requests || o.Requests == 0 {
		return
	}

	// Some libraries end each call with an error, so the error of a call that has never been seen means nothing.
	if h.Kind == FailingWork && c.op.known().Requests < minSamples {
		return
	}

	// A new operation is as good as its wider level.
	usual := w.reference(o.Subject, c.op.known().harmShare(h))

	// The runs of a job that seldom runs are independent, and a few good ones show that it works.
	if c.isInStreak && h.Kind == Failed {
		usual = ratio(c.op.Harmed[h], c.op.Requests)
		o.Windows = c.sinceLast
	}

	floor := floorOf(h)

	// Drift moves the tail only of the owners that usually have the time.
	if timed := c.op.timed(); floor == slowFloor && h.Kind == Slow && timed.Total.Count >= minCallRequests {
		floor = max(2*stallFloor, slowFloor*timed.ByOwner[h.Owner].Count/timed.Total.Count)
	}

	o.bernoulli(normalShare(usual, floor))
	o.FollowsDeploy = w.followsDeploy(h.Owner)

	// Requests that have hung end together, as when a lock is released. Their harm began many windows earlier.
	if wait := ratio(o.AddedSeconds, o.Harmed); h.Variant == Stalled && o.Harmed >= max(minReleased, o.Requests/2) && wait >= minHangSeconds {
		o.Waited = time.Duration(wait * float64(time.Second))
	}

	if service := c.op.Key.Service; c.op.Key.Class == Message || o.Waited > 0 && c.op.isBackground() {
		o.For = w.consumerWait(service)

		if w.consumesWithoutSpans(service) {
			o.refute()
		}
	}

	if o.IsBad && (h.Kind == Degraded || h.Kind == FailingWork) {
		c.op.service.LastHiddenFailure = w.End
	}

	switch h.Kind {
	case Degraded, LostContext, LostTelemetry:
		o.PageAfter = Never
	default:
	}

	w.observe(o)
}

// followStreak keeps the consecutive failures of a job out of its profile. The next run may be hours away, so the tests
// could otherwise not object in time.
func (c *counts) followStreak() {
	op := c.op

	hasSucceeded := op.Key.Class == Entry && op.Key.Name != "" && op.Total.Count >= 2
	if !hasSucceeded || !op.isBackground() || c.requests <= 0 {
		return
	}

	const maxStreak = 20 // an alert has fired by then, unless such streaks are usual

	op.Streak++
	if c.failed < c.requests {
		op.Streak = 0
	}

	c.isInStreak = 0 < op.Streak && op.Streak <= maxStreak
}

// testChronic compares a route that has always failed with one that works.
func (w *window) testChronic(c *counts, h Harm) {
	op := c.op

	// A request metric may have no routes.
	isRoute := op.Key.Class == Entry && (op.Key.Name != "" || op.Key.Metric != "") && op.Key.Detail == "" && !op.isBackground()
	if !isRoute || h.Kind != Failed || op.Requests < minSamples {
		return
	}

	o := c.observation(h)
	o.Variant = Chronic
	o.Expected = 0
	o.For = chronicTime
	o.PageAfter = Never

	switch {
	case op.Harmed[h] >= maxShare*op.Requests:
		o.bernoulli(usualShare)
	case o.Harmed > 0:
		return
	default:
		o.refute()
	}

	w.observe(o)
}

// testCallCounts tests whether the requests of an operation make far more or far fewer of their usual calls.
func (w *window) testCallCounts(watched []Subject) {
	isWatched := map[Subject]bool{}
	for _, s := range watched {
		isWatched[s] = s.Kind == MoreCalls || s.Kind == SkippedCall
	}

	for _, c := range w.operations {
		op := c.op

		// A request that fails makes fewer calls, or repeats them.
		if len(op.Calls) == 0 || op.Requests < minCallRequests || c.requests <= 0 || c.failed > 0 {
			continue
		}

		report := func(o Observation) {
			if o.IsBad || isWatched[o.Subject] {
				w.observe(&o)
			}
		}

		for _, call := range op.usualCalls() {
			if call.Key.isWidest() {
				report(c.testCallCount(call, MoreCalls))
			}

			report(c.testCallCount(call, SkippedCall))
		}

		report(c.testCallCount(nil, MoreCalls))
	}
}

// minCallRequests is the number of healthy requests that show which calls an operation makes.
const minCallRequests = 30

// usualCalls returns the calls that the requests of an operation make at least every second time.
func (op *operation) usualCalls() (calls []*operation) {
	for _, call := range op.service.operations {
		if call.Key.Class == Call && call.Key.Detail == "" && op.Calls[call.Key] >= usualShare*op.Requests {
			calls = append(calls, call)
		}
	}

	return calls
}

// testCallCount tests the calls to one target or, if target is nil, all calls.
func (c *counts) testCallCount(target *operation, kind Kind) Observation {
	op, call := c.op, callKey(target)
	count, usual := countOf(c.calls, target), op.Calls[call]

	perRequest := max(usualShare, usual/op.Requests)
	expected := perRequest * c.requests
	count = max(0, count)

	o := Observation{For: noticeTime, PageAfter: Never}
	o.Subject = Subject{op.Key, Harm{Kind: kind, Owner: op.Key.Service, Variant: call.Peer.ID + call.Name}}
	o.Requests = c.requests

	// The calls of one request are not independent.
	if kind == MoreCalls {
		o.poisson(count, tolerance*expected, callFactor*expected, max(1, perRequest)*burstiness)
	} else {
		o.poisson(count, expected/tolerance, expected/callFactor/callFactor/tolerance, max(1, perRequest))
	}

	if kind == SkippedCall && c.hasOtherCall(call) {
		o.refute()
	}

	// A message that is not sent is work that is not done, whereas a call may have been replaced by a cache.
	if kind == SkippedCall && call.Peer.Kind == entity.Queue {
		o.PageAfter = 0
	}

	if o.IsBad {
		o.Harmed = c.requests
		o.Statement = statementOfCalls(op.Key, call, count/c.requests, perRequest)
	}

	return o
}

// hasOtherCall reports whether the requests make a call that they seldom made, which may replace a skipped one.
func (c *counts) hasOtherCall(skipped Operation) bool {
	for _, call := range c.calls {
		key := callKey(call.key)

		// A new statement does not replace all calls to another peer.
		if skipped.isWidest() && !key.isWidest() {
			continue
		}

		if call.count >= usualShare*c.requests && c.op.Calls[key] < usualShare*c.op.Requests/tolerance {
			return true
		}
	}

	return false
}
