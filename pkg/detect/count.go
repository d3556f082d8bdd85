package detect

import (
	"cmp"

	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/summary"
)

// counts holds what one window has of an operation.
type counts struct {
	totals

	background float64
	// failed counts the requests that fail or are rejected, whoever is charged.
	failed float64
	// isInStreak is true if all runs of a job fail, which has succeeded before.
	isInStreak bool

	// durations and owners have the successful entries.
	durations exphist.Histogram[float64]
	owners    []ownerDurations

	callees []keyedCount[string]
	// calls has all calls of the requests under the key nil.
	calls []keyedCount[*operation]
}

// totals is the part of counts that gives a Tally. It is kept after its window has been learned.
type totals struct {
	op *operation
	// sinceLast is the number of windows since the previous one with the operation.
	sinceLast float64
	requests  float64
	harms     []harmCounts
	// timed compares the successful entries with the profile. It is nil without any.
	timed *Tally
}

// worksInBackground reports whether the operation has run without a caller that waits, and has not failed.
func (c *counts) worksInBackground() bool { return c.background > 0 && c.failed == 0 }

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
	if op.current == nil {
		sinceLast := (w.End - max(op.Last, op.First-stepMillis)) / stepMillis

		op.current = &counts{totals: totals{op: op, sinceLast: float64(sinceLast)}}
		op.Last = w.End
		op.service.Last = w.End
		w.operations = append(w.operations, op.current)
	}

	return op.current
}

// find returns the counts of an operation, or nil. op may be nil.
func (w *window) find(op *operation) *counts {
	if op == nil {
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
		case s.Measure == summary.ImpliedCall:
			w.countImpliedCall(s)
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
func (c *totals) harm(h Harm) *harmCounts {
	for i := range c.harms {
		if c.harms[i].Harm == h {
			return &c.harms[i]
		}
	}

	return nil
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
	if op := w.profile.workOf(s.Service); op != nil {
		w.addHarm(op, Harm{Kind: Unfinished, Owner: s.Service}, s, s.Count, 0)
	}
}

// countImpliedCall counts a call without a client span as a proxy's request to its backend is counted.
func (w *window) countImpliedCall(s *summary.Sample) {
	if op := w.profile.workOf(s.Service); op != nil {
		w.addCallee(op, s)
	}

	if op := w.profile.byKey[Operation{Class: Call, Service: s.Service, Peer: s.Peer}]; op != nil && s.Peer != (summary.Peer{}) {
		w.addCallee(op, s)
	}
}

// workOf returns the operation for all requests of a service, or else for all its jobs, or nil.
func (p *Profile) workOf(service string) *operation {
	return cmp.Or(p.byKey[Operation{Class: Request, Service: service}], p.byKey[Operation{Class: Job, Service: service}])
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

// learn adds the window to the profile, as far as learningOf allows that for each service.
func (w *window) learn(learningOf func(service string, at int64) Learning) {
	learning := map[*service]Learning{}

	for _, s := range w.profile.Services {
		if s.First <= w.End {
			learning[s] = learningOf(s.ID, w.End)
		}

		if learning[s] != LearnNothing {
			s.learn(w, learning[s])
		}
	}

	for _, c := range w.operations {
		if op := c.op; learning[op.service] != LearnNothing {
			op.learn(c, learning[op.service])
			op.Rhythm.learn(op.service.Clock, c.requests > 0)
		}
	}

	w.operations = nil
	w.services = nil
}
