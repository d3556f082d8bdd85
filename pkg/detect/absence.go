package detect

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
)

// demand describes the traced callers and producers of one service.
type demand struct {
	// calls and messages are the healthy counts of those that it has answered.
	calls, messages float64
	// lastCall and lastMessage are the latest windows in which a call to it has succeeded, and a message was sent to it.
	lastCall, lastMessage int64
	// sends has the operations that send its messages.
	sends []*operation
	// callers has the healthy calls of each caller.
	callers map[string]float64
}

// isConsumer reports whether most jobs of a service handle messages.
func (d *demand) isConsumer(service string, p *Profile) bool {
	jobs := p.byKey[Operation{Class: Job, Service: service}]
	return jobs != nil && d.messages > usualShare*jobs.Requests
}

// demandFor returns the demand for a service, which may be zero.
func (w *window) demandFor(service string) *demand {
	if d := w.demands[service]; d != nil {
		return d
	}

	return &demand{}
}

// demands returns the demand for each service that has any.
func (p *Profile) demands() map[string]*demand {
	all := map[string]*demand{}

	for _, op := range p.Operations {
		for callee, count := range op.Callees {
			if all[callee] == nil {
				all[callee] = &demand{callers: map[string]float64{}}
			}

			d := all[callee]
			d.callers[op.Key.Service] += count

			if op.Key.Peer.Kind == entity.Queue {
				d.messages += count
				d.lastMessage = max(d.lastMessage, op.LastSuccess)
				d.sends = append(d.sends, op)
			} else {
				d.calls += count

				// The requests of a proxy have several backends.
				if count > usualShare*op.Requests {
					d.lastCall = max(d.lastCall, op.LastSuccess)
				}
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

// silence returns the subject of the test for the absence of an operation.
func (op *operation) silence() Subject {
	if op.Key.Class == Request {
		return Subject{op.Key, Harm{Kind: Silence, Owner: op.Key.Service}}
	}

	return Subject{op.Key, Harm{Kind: StoppedWork, Owner: op.Key.Service}}
}

// testSilence tests whether an operation has stopped. The demand for its service decides what that means.
func (w *window) testSilence(op *operation) []*Observation {
	service := op.Key.Service

	stopped := &Observation{Subject: op.silence(), Windows: w.gap}
	lost := &Observation{Subject: Subject{op.Key, Harm{Kind: LostTelemetry, Owner: service}}, Windows: w.gap, PageAfter: Never}

	stopped.refute()
	lost.refute()

	d := w.demandFor(service)
	isWhole := op.Key.Class == Request
	isCalled := isWhole && d.calls > usualShare*op.Requests

	switch {
	case w.requestsOf(op.Key) > 0, !isWhole && op.isReplaced():
	case w.isResuming:
		return nil
	case len(d.callers) == 0 && w.outage.Contains(op.service.Last):
		return nil // it has stopped with all other telemetry, whose loss has its own alert
	case isCalled && (d.lastCall > op.Last+stepMillis || !w.failsScrapes(service)):
		return nil // the tests of its callers see what happens to their calls
	case isCalled:
		// Its callers wait for it without a timeout, so their requests have no spans either.
		w.addAbsence(stopped, op)
		stopped.Evidence[0] = max(stopped.Evidence[0], w.gap*failedScrapeEvidence)
		stopped.Statement = nameOf(service) + " has stopped handling requests, and its scrapes fail."
	case !isWhole && !op.isDemanded(d, w.profile):
		return nil
	case w.worksWithoutSpans(op):
		w.addAbsence(lost, op)
	default:
		w.addAbsence(stopped, op)
		stopped.Statement = statementOfSilence(op.Key)
		stopped.For = w.ordinaryPause(op)
	}

	// One alert for lost telemetry covers all work of a service.
	if op.Key.Class == Call || op.Key.Name != "" {
		return []*Observation{stopped}
	}

	return []*Observation{stopped, lost}
}

// ordinaryPause returns the time for which an operation may be absent although it has never been.
func (w *window) ordinaryPause(op *operation) time.Duration {
	isRunning := op.service.Last-op.Last > 2*stepMillis
	isRemoteCall := op.Key.Class == Call && w.profile.byService[op.usualCallee()] != nil && op.Key.Peer.Kind != entity.Queue

	switch {
	case op.Key.Class == Request && isRunning:
		return idleTime
	case op.Key.Class == Request:
		return 0
	case w.demandFor(op.Key.Service).isConsumer(op.Key.Service, w.profile):
		return w.consumerWait(op.Key.Service)
	case isRemoteCall && !w.failsScrapes(op.Key.Service):
		return longPollTime
	}

	return 0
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
		works := other.worksInBackground()

		return isSibling && works && other.First >= since && other.Last > op.Last
	})
}

// isDemanded reports whether background work has a reason to run. The work of a consumer follows its messages, and other
// work may follow the requests of its service.
func (op *operation) isDemanded(d *demand, p *Profile) bool {
	if d.isConsumer(op.Key.Service, p) {
		return d.lastMessage > op.Last
	}

	requests := p.byKey[Operation{Class: Request, Service: op.Key.Service}]
	mayFollowRequests := requests != nil && requests.Rhythm.Present >= usualShare*op.Rhythm.Present

	return !mayFollowRequests || requests.Last > op.Last
}

// sendsSpans reports whether a service has spans in a window. Its request metrics and its messages are operations too.
func (s *service) sendsSpans(w *window) bool {
	return slices.ContainsFunc(s.operations, func(op *operation) bool {
		return op.Key.Class != Message && op.Key.Metric == "" && w.find(op) != nil
	})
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
	served := max(0, c.served)
	remainingShare := 1 - silent/active
	o.poisson(served, expected, expected*remainingShare, 1)

	// A fall of the traffic also explains fewer requests, and leaves a replica idle by chance. Only the requests that have all
	// gone to the other replicas speak against that.
	o.Evidence[0] = min(o.Evidence[0], -served*math.Log(remainingShare))
	o.IsBad = o.Evidence[0] > 0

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
// no such days, or if its spans are lost.
func (w *window) testTraffic(s *service, c *serviceCounts) *Observation {
	usual := w.gap * s.Traffic.expected(w.End)
	if usual == 0 || w.servesWithoutSpans(s) {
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
