package detect

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/summary"
)

// counts holds what one window has of an operation.
type counts struct {
	op     *operation
	window *window
	// sinceLast is the number of windows since the previous one with the operation.
	sinceLast float64

	requests, background float64
	// failed counts the requests that fail or are rejected, whoever is charged.
	failed float64
	// isInStreak is true if all runs of a job fail, which has succeeded before.
	isInStreak bool
	harms      []harmCounts

	// durations and owners have the successful entries, and timed compares them with the profile.
	durations exphist.Histogram[float64]
	owners    []ownerDurations
	timed     Tally

	callees []keyedCount[string]
	calls   []keyedCount[Operation]
}

type harmCounts struct {
	Harm
	count, addedSeconds float64
	time                int64
	examples            []Example
}

type ownerDurations struct {
	owner string
	logMean
}

type keyedCount[K comparable] struct {
	key   K
	count float64
}

// addCount adds to a short list of counts.
func addCount[K comparable](all []keyedCount[K], key K, count float64) []keyedCount[K] {
	for i := range all {
		if all[i].key == key {
			all[i].count += count
			return all
		}
	}

	if len(all) >= maxKinds {
		return all
	}

	return append(all, keyedCount[K]{key, count})
}

func countOf[K comparable](all []keyedCount[K], key K) float64 {
	for _, c := range all {
		if c.key == key {
			return c.count
		}
	}

	return 0
}

// countsOf returns the counts of an operation, which it adds if necessary.
func (w *window) countsOf(op *operation) *counts {
	if w.find(op) == nil {
		op.current = &counts{op: op, window: w, sinceLast: float64((w.End - max(op.Last, op.First-stepMillis)) / stepMillis)}
		op.Last = w.End
		op.service.Last = w.End
		w.operations = append(w.operations, op.current)
	}

	return op.current
}

// find returns the counts of an operation, or nil. op may be nil.
func (w *window) find(op *operation) *counts {
	if op == nil || op.current == nil || op.current.window != w {
		return nil
	}

	return op.current
}

// requestsOf returns the number of requests of an operation, which may be unknown.
func (w *window) requestsOf(key Operation) float64 {
	if c := w.find(w.profile.byKey[key]); c != nil {
		return max(0, c.requests)
	}

	return 0
}

// count adds all rows to their operations. The tests of calls read the counts of entries and requests.
func (w *window) count() {
	for _, s := range w.Samples {
		switch {
		case s.Role == summary.Log:
			w.countLog(s)
		case s.Measure == summary.Charged:
			w.countEntry(s)
		case s.Measure == summary.Duration:
			w.countRequest(s)
		case s.Measure == summary.Hanging:
			w.countHanging(s)
		case s.Measure == summary.Delivery:
			w.countDelivery(s)
		}
	}

	charged := w.chargedCalls()

	for _, s := range w.Samples {
		isCall := s.Role == summary.Call || s.Role == summary.Send || s.Role == summary.Connect

		if isCall && s.Measure == summary.SelfTime {
			w.countCall(s, charged)
		}
	}

	w.countSenders()
}

// add counts the requests of a sample at all levels of an operation.
func (w *window) add(op *operation, s *summary.Sample) {
	// A call that runs without its request may only have inherited the trace of a message, of a record or of a thread.
	isBackground := s.Flags&summary.Background != 0 || op.Key.Class == Call && w.requestOf(s) == nil

	for ; op != nil; op = op.wider {
		c := w.countsOf(op)
		c.requests += s.Count

		if isBackground {
			c.background += s.Count
		}

		if s.Outcome >= summary.Rejected {
			c.failed += s.Count
		} else {
			op.LastSuccess = w.End
		}
	}
}

// addCallee counts the service that has answered a call, or the request of a proxy without client spans.
func (w *window) addCallee(op *operation, s *summary.Sample) {
	if s.Callee.Service != "" {
		c := w.countsOf(op.widest())
		c.callees = addCount(c.callees, s.Callee.Service, s.Count)
	}
}

// addHarm counts a part of a sample as harmed, at all levels of an operation.
func (w *window) addHarm(op *operation, h Harm, s *summary.Sample, count, addedSeconds float64) {
	if count == 0 {
		return
	}

	for ; op != nil; op = op.wider {
		c := w.countsOf(op)

		hc := c.harm(h)
		if hc == nil {
			c.harms = append(c.harms, harmCounts{Harm: h})
			hc = &c.harms[len(c.harms)-1]
		}

		hc.count += count
		hc.addedSeconds += addedSeconds
		hc.time = max(hc.time, s.Window)

		if count > 0 && len(hc.examples) < maxExamples {
			hc.examples = append(hc.examples, Example{Key: s.Key, Count: count, Trace: s.Trace})
		}
	}
}

// harm returns nil if the window lacks a harm.
func (c *counts) harm(h Harm) *harmCounts {
	for i := range c.harms {
		if c.harms[i].Harm == h {
			return &c.harms[i]
		}
	}

	return nil
}

func (w *window) countEntry(s *summary.Sample) {
	op := w.profile.operation(Operation{Class: Entry, Service: s.Service, Name: s.Name, Detail: s.Detail}, w.End)
	if op != nil {
		w.countCharge(op, s)
	}
}

// countCharge adds a row of the measure summary.Charged to an entry.
func (w *window) countCharge(op *operation, s *summary.Sample) {
	owner := cmp.Or(s.Charge.Owner, s.Service)

	// Without the spans of its backend, a failure has another name and another owner. It is not new if its path has always failed.
	if s.Outcome == summary.Failed {
		if chronic, usualOwner := op.chronicWithSamePath(); chronic != nil {
			op = chronic
			owner = usualOwner
		}
	}

	w.add(op, s)

	switch s.Outcome {
	case summary.Failed:
		w.addHarm(op, Harm{Kind: Failed, Owner: owner}, s, s.Count, s.Seconds)
		return
	case summary.Rejected:
		if op.isServed() {
			w.addHarm(op, Harm{Kind: Rejected, Owner: owner, Variant: s.Status}, s, s.Count, 0)
		}

		return
	case summary.Warning:
		w.addHarm(op, Harm{Kind: Degraded, Owner: owner}, s, s.Count, 0)
	default:
	}

	if s.Flags&summary.Waits == 0 {
		w.countDurations(op, s, owner)
	}
}

// isServed reports whether an entry has healthy requests. That is false for the paths that a scanner tries.
func (op *operation) isServed() bool {
	// A route with a template stands for all of its paths.
	if op.Total.Count > 0 || op.Key.Detail != "" && hasRoute(op.Key.Name) && op.wider.Total.Count > 0 {
		return true
	}

	return op.withSamePath() != nil
}

// withSamePath returns a healthy entry with the path of another one, or nil. A request that ends before it is routed, or before
// its backend answers, has another name.
func (op *operation) withSamePath() *operation {
	if op.Key.Detail == "" {
		return nil
	}

	for _, other := range op.service.operations {
		if other.Key.Class == Entry && other.Key.Detail == op.Key.Detail && other.Total.Count > 0 {
			return other
		}
	}

	return nil
}

// chronicWithSamePath returns the entry with the path of another one whose requests nearly always fail, and the owner of those
// failures. It returns nil unless the profile has no requests of op.
func (op *operation) chronicWithSamePath() (chronic *operation, owner string) {
	if op.Key.Detail == "" || op.Requests > 0 {
		return nil, ""
	}

	for _, other := range op.service.operations {
		if other.Key.Class != Entry || other.Key.Detail != op.Key.Detail || other.Requests < minSamples || methodOf(other) != methodOf(op) {
			continue
		}

		for h, count := range other.Harmed {
			if h.Kind == Failed && count >= maxShare*other.Requests {
				return other, h.Owner
			}
		}
	}

	return nil, ""
}

// methodOf returns the first word of the name of an entry, which is the method of an HTTP request.
func methodOf(op *operation) string {
	method, _, _ := strings.Cut(op.Key.Name, " ")
	return method
}

func hasRoute(name string) bool {
	for i := range len(name) - 1 {
		if name[i] == '/' && name[i+1] != '*' {
			return true
		}
	}

	return false
}

// countDurations compares each entry of a sample with its usual duration.
func (w *window) countDurations(op *operation, s *summary.Sample, owner string) {
	durations := logMean{Count: s.Count, Seconds: s.Seconds}
	for seconds, count := range buckets(&s.Histogram) {
		durations.LogSeconds += count * math.Log(seconds)
	}

	reference := op
	if op.usualSeconds(owner) == 0 {
		reference = cmp.Or(op.withSamePath(), op)
	}

	usual := reference.usualSeconds(owner)
	timed := reference.compare(durations, usual)

	for level := op; level != nil; level = level.wider {
		c := w.countsOf(level)
		c.timed.Add(timed, 1)
		c.addDurations(s, owner, durations)
	}

	if usual == 0 {
		return
	}

	var margin float64
	if s.Flags&summary.Background != 0 {
		margin = backgroundMarginSeconds
	}

	for _, level := range slowLevels {
		count, added := countAbove(&s.Histogram, level.factor*usual+level.marginSeconds+margin, usual)
		w.addHarm(op, Harm{Kind: Slow, Owner: owner, Variant: level.variant}, s, count, added)
	}

	// A proxy without client spans may report success although it could not reach its backend.
	lacksBackend := s.Flags&summary.Origin != 0 && s.Role == summary.Call && s.Callee.Service == "" && s.Peer == summary.Peer{}
	if requests := w.profile.byKey[Operation{Class: Request, Service: s.Service}]; lacksBackend && requests != nil && requests.Callees[owner] > 0 {
		usualCount, _ := countAbove(&s.Histogram, reference.timed().Total.geometric()/slowFactor, 0)
		w.addHarm(op, Harm{Kind: Unanswered, Owner: owner}, s, s.Count-usualCount, 0)
	}
}

var slowLevels = []struct {
	variant               string
	factor, marginSeconds float64
}{
	{Delayed, delayFactor, delayMarginSeconds},
	{"", slowFactor, slowMarginSeconds},
	{Stalled, stallFactor, stallMarginSeconds},
}

// compare returns the timed part of a tally for some entries. It is zero if they have no usual duration.
func (op *operation) compare(durations logMean, usualSeconds float64) Tally {
	if usualSeconds == 0 {
		return Tally{}
	}

	op = op.timed()

	return Tally{
		Timed: durations.Count, Seconds: durations.Seconds,
		UsualSeconds: durations.Count * ratio(op.Total.Seconds, op.Total.Count),
		LogFactor:    durations.LogSeconds - durations.Count*ratio(op.Total.LogSeconds, op.Total.Count),
		Drift:        durations.Count * op.Levels.deviation(),
	}
}

func (c *counts) addDurations(s *summary.Sample, owner string, durations logMean) {
	c.durations.Scale = summary.Scale
	c.durations.Merge(&s.Histogram)

	for i := range c.owners {
		if o := &c.owners[i]; o.owner == owner {
			o.logMean = o.plus(durations, 1)
			return
		}
	}

	c.owners = append(c.owners, ownerDurations{owner, durations})
}

// buckets yields the geometric center in seconds and the count of each bucket. A count may be negative.
func buckets(h *exphist.Histogram[float64]) func(yield func(seconds, count float64) bool) {
	return func(yield func(seconds, count float64) bool) {
		for i, count := range h.Buckets {
			if count != 0 && !yield(math.Exp2((float64(h.First+i)+0.5)/(1<<summary.Scale)), count) {
				return
			}
		}
	}
}

// countAbove returns the number of durations above a limit, and their time beyond the usual one, all in seconds.
func countAbove(h *exphist.Histogram[float64], limit, usual float64) (total, added float64) {
	for seconds, count := range buckets(h) {
		if seconds > limit {
			total += count
			added += count * (seconds - usual)
		}
	}

	return total, added
}

// classOf returns the class of the request to which a span belongs.
func classOf(s *summary.Sample) Class {
	switch {
	case s.Flags&summary.Background != 0:
		return Job
	case s.Flags&summary.Probe != 0:
		return Probe
	}

	return Request
}

func (w *window) countRequest(s *summary.Sample) {
	op := w.profile.operation(Operation{Class: classOf(s), Service: s.Service, Name: s.Name}, w.End)
	if op == nil {
		return
	}

	w.add(op, s)
	w.addCallee(op, s)
	w.serviceCounts(op.service).addRequests(s)
	op.service.noteVersion(s.Version, w.End)
}

// countHanging counts a request that has not ended. It has no name yet, because its first span is still open.
func (w *window) countHanging(s *summary.Sample) {
	op := cmp.Or(w.profile.byKey[Operation{Class: Request, Service: s.Service}], w.profile.byKey[Operation{Class: Job, Service: s.Service}])

	if op != nil {
		w.addHarm(op, Harm{Kind: Unfinished, Owner: s.Service}, s, s.Count, 0)
	}
}

func (w *window) countDelivery(s *summary.Sample) {
	op := w.profile.operation(Operation{Class: Message, Service: s.Charge.Owner, Peer: s.Peer}, w.End)
	if op == nil {
		return
	}

	w.countsOf(op).requests += s.Count

	if s.Outcome == summary.Failed {
		w.addHarm(op, Harm{Kind: Unfinished, Owner: s.Charge.Owner}, s, s.Count, 0)
	}
}

// chargedCalls returns the calls, by their client and peer, whose errors have failed an entry in the window.
func (w *window) chargedCalls() map[Operation]bool {
	charged := map[Operation]bool{}

	for _, s := range w.Samples {
		if s.Measure == summary.Charged && s.Outcome >= summary.Rejected && s.Count > 0 {
			charged[Operation{Service: s.Charge.Client, Peer: s.Peer}] = true
		}
	}

	return charged
}

func (w *window) countCall(s *summary.Sample, charged map[Operation]bool) {
	op := w.profile.operation(Operation{Class: Call, Service: s.Service, Name: s.Name, Detail: s.Detail, Peer: s.Peer}, w.End)
	if op == nil {
		return
	}

	w.add(op, s)
	w.addCallee(op, s)

	widest := op.widest()

	if request := w.requestOf(s); request != nil {
		request.calls = addCount(request.calls, Operation{}, s.Count)
		request.calls = addCount(request.calls, widest.Key, s.Count)

		// A request may skip its write and still read from the same database.
		if named := op.named(); named != widest && s.Peer.Kind != entity.Queue {
			request.calls = addCount(request.calls, named.Key, s.Count)
		}
	}

	// The tests of the entries cover the errors that reach them.
	isOrigin := s.Outcome >= summary.Rejected && s.Flags&summary.Origin != 0
	if isOrigin && !isExpectedRejection(s) && !charged[Operation{Service: s.Service, Peer: s.Peer}] {
		w.addHarm(op, Harm{Kind: FailingWork, Variant: s.Status}, s, s.Count, 0)
	}

	if s.Role == summary.Call && s.Outcome == summary.OK && s.Callee.Service == "" {
		w.countUnanswered(widest, s)
	}
}

// isExpectedRejection reports whether the rejection of a call may be a normal answer to a user's request, such as a missing
// object or a duplicate key. Refused credentials and rate limits are not.
func isExpectedRejection(s *summary.Sample) bool {
	if s.Outcome != summary.Rejected || s.Flags&summary.Background != 0 {
		return false
	}

	return !slices.Contains([]string{"401", "403", "429", "UNAUTHENTICATED", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED"}, s.Status)
}

// requestOf returns the counts of the requests to which the spans of a sample belong, or nil if none has ended in the window.
func (w *window) requestOf(s *summary.Sample) *counts {
	if s.Request == "" {
		return nil
	}

	return w.find(w.profile.byKey[Operation{Class: classOf(s), Service: s.Service, Name: s.Request}])
}

// countUnanswered counts successful calls without the span of their usual callee. That has either lost the context of the
// trace, or lost its spans.
func (w *window) countUnanswered(op *operation, s *summary.Sample) {
	callee := op.usualCallee()
	if callee == "" {
		return
	}

	var handled float64
	for _, class := range []Class{Request, Job, Probe} {
		handled += w.requestsOf(Operation{Class: class, Service: callee})
	}

	kind := LostContext
	if handled == 0 {
		kind = LostTelemetry
	} else if w.requestsOf(Operation{Class: Entry, Service: callee}) == 0 {
		return // only some of its spans are missing
	}

	if service := w.profile.byService[callee]; service != nil && kind == LostTelemetry {
		service.LastLostSpans = w.End
	}

	w.addHarm(op, Harm{Kind: kind, Owner: callee}, s, s.Count, 0)
}

// learn adds the window to the profile, for the services that were healthy.
func (w *window) learn(isHealthy func(service string) bool) {
	healthy := map[*service]bool{}

	for _, s := range w.profile.Services {
		if s.First <= w.End && isHealthy(s.ID) {
			healthy[s] = true
			s.learn(w)
		}
	}

	for _, c := range w.operations {
		if op := c.op; healthy[op.service] {
			op.learn(c)
			op.Rhythm.learn(op.service.Clock, c.requests > 0)
		}
	}
}
