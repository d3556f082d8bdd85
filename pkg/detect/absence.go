package detect

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
)

// demand describes the traced callers and producers of one service.
type demand struct {
	// calls and messages are the healthy counts of those that it has answered.
	calls, messages float64
	// lastMessage is the latest window in which a message was sent to it.
	lastMessage int64
	// callers has the healthy calls of each caller.
	callers map[string]float64
}

// demands returns the demand for each service that has any.
func (w *window) demands() map[string]*demand {
	all := map[string]*demand{}

	for _, op := range w.profile.Operations {
		for callee, count := range op.Callees {
			if all[callee] == nil {
				all[callee] = &demand{callers: map[string]float64{}}
			}

			d := all[callee]
			d.callers[op.Key.Service] += count

			if op.Key.Peer.Kind == entity.Queue {
				d.messages += count
				d.lastMessage = max(d.lastMessage, op.LastSuccess)
			} else {
				d.calls += count
			}
		}
	}

	return all
}

// isExpected selects the operations whose absence is harm: all requests of a service, a job or a message handler, and the
// calls of those to one dependency. A single route may stop because its users do.
func (op *operation) isExpected(now int64) bool {
	if !op.Rhythm.isRegular() || now-op.Last > Day.Milliseconds() {
		return false
	}

	switch op.Key.Class {
	case Request:
		return op.Key.Name == ""
	case Job:
		return true
	case Call:
		return op.wider == nil && op.isBackground()
	default:
		return false
	}
}

// testSilence tests whether an operation has stopped. The demand for its service decides what that means.
func (w *window) testSilence(op *operation, demands map[string]*demand) []*Observation {
	service := op.Key.Service

	stopped := &Observation{Subject: Subject{op.Key, Harm{Kind: StoppedWork, Owner: service}}, Windows: w.gap}
	lost := &Observation{Subject: Subject{op.Key, Harm{Kind: LostTelemetry, Owner: service}}, Windows: w.gap, PageAfter: Never}

	isWhole := op.Key.Class == Request
	if isWhole {
		stopped.Kind = Silence
	}

	stopped.refute()
	lost.refute()

	d := demands[service]
	if d == nil {
		d = &demand{}
	}

	switch {
	case w.requestsOf(op.Key) > 0, !isWhole && op.isReplaced():
	case w.isResuming:
		return nil
	case isWhole && d.calls > usualShare*op.Requests:
		return nil // the tests of its callers see what happens to their calls
	case !isWhole && !op.isDemanded(d, w.profile):
		return nil
	case isWhole && w.servesCallees(op, demands):
		w.addAbsence(lost, op)
	default:
		w.addAbsence(stopped, op)
		stopped.Statement = statementOfSilence(op.Key)

		// The users of a running service may have paused.
		if isWhole && op.service.Last-op.service.LastRequest > 2*stepMillis && w.find(op) == nil {
			stopped.For = idleTime
		}
	}

	if !isWhole {
		return []*Observation{stopped}
	}

	return []*Observation{stopped, lost}
}

func (w *window) addAbsence(o *Observation, op *operation) {
	o.IsBad = true
	o.Evidence[0] = w.gap * op.Rhythm.evidencePerWindow()

	o.Requests = w.gap * op.recentRate()
	o.Harmed = o.Requests
}

// isReplaced reports whether a new job or a new dependency has appeared in the service since an operation last ran, and
// still runs.
func (op *operation) isReplaced() bool {
	since := op.Last - int64(op.Rhythm.LongestGap)*stepMillis

	return slices.ContainsFunc(op.service.operations, func(other *operation) bool {
		isSibling := other != op && other.Key.Class == op.Key.Class && other.Key.Detail == "" && (other.wider == nil) == (op.wider == nil)
		works := other.current != nil && other.current.background > 0 && other.current.failed == 0

		return isSibling && works && other.First >= since && other.Last > op.Last
	})
}

// isDemanded reports whether background work has a reason to run. The work of a consumer follows its messages, and other
// work may follow the requests of its service.
func (op *operation) isDemanded(d *demand, p *Profile) bool {
	jobs := p.byKey[Operation{Class: Job, Service: op.Key.Service}]
	if jobs != nil && d.messages > usualShare*jobs.Requests {
		return d.lastMessage > op.Last
	}

	requests := p.byKey[Operation{Class: Request, Service: op.Key.Service}]
	mayFollowRequests := requests != nil && requests.Rhythm.Present >= usualShare*op.Rhythm.Present

	return !mayFollowRequests || requests.Last > op.Last
}

// servesCallees reports whether a service that only the silent service of an operation calls still has requests.
func (w *window) servesCallees(op *operation, demands map[string]*demand) bool {
	// The calls of a request that hangs have their spans.
	if op.service.sendsSpans(w) {
		return false
	}

	for _, call := range op.service.operations {
		callee := call.usualCallee()

		requests := w.profile.byKey[Operation{Class: Request, Service: callee}]
		if callee == "" || requests == nil || demands[callee].callers[op.Key.Service] < maxShare*requests.Requests {
			continue
		}

		// Its last requests may have ended a little later than those of its caller.
		if requests.Last > op.Last+stepMillis {
			return true
		}
	}

	return false
}

func (s *service) sendsSpans(w *window) bool {
	return slices.ContainsFunc(s.operations, func(op *operation) bool { return op.Key.Class != Message && w.find(op) != nil })
}

func statementOfSilence(op Operation) string {
	service := nameOf(op.Service)

	switch {
	case op.Class == Call && op.Peer.ID != "":
		return fmt.Sprintf("Background calls from %s to %s have stopped.", service, nameOf(op.Peer.ID))
	case op.Name != "":
		return fmt.Sprintf("%s has stopped running %s.", service, op.Name)
	case op.Class == Job:
		return service + " has stopped running jobs."
	case op.Class == Call:
		return fmt.Sprintf("Background calls from %s to %s have stopped.", service, op.Peer.Address)
	}

	return service + " has stopped handling requests."
}

// testReplica tests whether the requests of a silent replica are lost, instead of going to the others. It returns nil if
// the window has no evidence.
func (w *window) testReplica(s *service, r *replica, c *serviceCounts) *Observation {
	o := &Observation{Subject: Subject{Operation{Class: Entity, Service: s.ID, Name: r.Name}, Harm{Kind: SilentReplica, Owner: s.ID}}}

	if !r.isSilent(w.End) || s.hasSuccessor(r) || w.End-r.Last > replicaWatch.Milliseconds() {
		o.refute()
		return o
	}

	var active, silent float64

	for _, other := range s.Replicas {
		if other.Rhythm.Present < minSamples || other.Last < r.Last-LearningDelay.Milliseconds() {
			continue
		}

		active++

		if other.isSilent(w.End) {
			silent++
		}
	}

	usual := w.profile.byKey[Operation{Class: Request, Service: s.ID}]
	if silent == active || usual == nil || usual.recentRate() == 0 {
		return nil
	}

	expected := usual.recentRate()
	o.poisson(max(0, c.served), expected, expected*(1-silent/active), 1)

	o.Requests = max(expected, c.served)
	o.Harmed = max(0, expected-c.served)
	o.Statement = fmt.Sprintf("Replica %s of %s is silent, and no other has taken its requests.", r.Name, nameOf(s.ID))

	return o
}

func (r *replica) isSilent(now int64) bool {
	return r.Rhythm.isRegular() && float64((now-r.Last)/stepMillis) > r.Rhythm.LongestGap
}

// hasSuccessor reports whether a new replica has appeared since about the last request of another.
func (s *service) hasSuccessor(old *replica) bool {
	since := old.Last - int64(old.Rhythm.LongestGap)*stepMillis - LearningDelay.Milliseconds()
	return slices.ContainsFunc(s.Replicas, func(r *replica) bool { return r.First > max(since, old.First+2*stepMillis) })
}

// testTraffic tests whether a service has far fewer requests than at this hour of similar days. It returns nil if there are
// no such days.
func (w *window) testTraffic(s *service, c *serviceCounts) *Observation {
	usual := w.gap * s.Traffic.expected(w.End)
	if usual == 0 {
		return nil
	}

	o := &Observation{Subject: Subject{Operation{Class: Entity, Service: s.ID}, Harm{Kind: Missing, Owner: s.ID}}, For: lowTrafficTime}
	o.poisson(max(0, c.entries), lowestNormalTraffic*usual, lowTraffic*usual, burstiness)

	// A long gap in all telemetry says nothing about the requests.
	if w.gap > float64(OutageTime.Milliseconds()/stepMillis) {
		return nil
	}

	o.Requests = usual
	o.Harmed = usual - c.entries
	o.Statement = nameOf(s.ID) + " has far fewer requests than at this hour of similar days."

	return o
}
