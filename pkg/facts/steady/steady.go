package steady

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"unique"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// Evidence is a natural logarithm of a likelihood ratio.
const (
	// harmEvidence, about a million to one, makes a test fire.
	harmEvidence = 14
	// windowEvidence is the most that one window adds, because its spans are not independent.
	windowEvidence = harmEvidence / 4.0
)

const (
	// minWindows is the shortest harm. Work that pauses for as long without harm is not steady.
	minWindows = 6
	// maxDelayMillis is the latest that a test fires after the last spans of a subject. Earlier samples lack the windows
	// in which its work may have gone elsewhere.
	maxDelayMillis = 10 * 60_000
	// minHistory is the number of windows, or of calls, that shows what is usual.
	minHistory = 12
	// recentWindows is the number of windows from which a rate is expected.
	recentWindows = 30
	// minDemand is the share of the usual requests below which a window says nothing, because work follows demand.
	minDemand = 1.0 / 3
	// Calls always fail from the share nearlyAll, and have worked up to the share maxUsualErrors.
	nearlyAll, maxUsualErrors = 0.9, 0.1
	// minFailures is the number of failed calls that pages.
	minFailures = 8
	// logRecoveryWindows is the time without a message after which it has stopped.
	logRecoveryWindows = 9
)

// Kind is a type of harm.
type Kind string

// The kinds of harm.
const (
	Stopped     Kind = "stopped_work"
	Failing     Kind = "failing_work"
	Silent      Kind = "silent_replica"
	NewLog      Kind = "new_error_log"
	Skipped     Kind = "skipped_call"
	LostContext Kind = "lost_context"
)

// IsKnown reports whether k is one of the kinds of this package.
func (k Kind) IsKnown() bool {
	return slices.Contains([]Kind{Stopped, Failing, Silent, NewLog, Skipped, LostContext}, k)
}

// Harm is a period in which a test has fired.
type Harm struct {
	Kind Kind
	// Name is the name of a job, an operation, a replica or a callee of Service, or the template of its log message.
	// Peer is set instead for calls.
	Service, Name, Peer string
	// Call is the call that the requests to the operation Name skip.
	Call  string
	Range summary.Range
	// Fired is the end of the window in which the test fired.
	Fired   int64
	Ongoing bool
	// IsTakenOver is true if other replicas handle the requests of a silent one. That may have shut down.
	IsTakenOver bool
	// Count is the number of failed calls, missing spans or log records in the windows that were read.
	Count float64
}

// Title returns a statement of the harm. It quotes no log message, because incidents outlive the deletion of logs.
func (h Harm) Title() string {
	service := entity.ServiceName(h.Service)

	switch {
	case h.IsTakenOver:
		return fmt.Sprintf("Replica %s of %s is silent, and others have taken its requests", h.Name, service)
	case h.Kind == Silent:
		return fmt.Sprintf("Replica %s of %s is silent, and no other has taken its requests", h.Name, service)
	case h.Kind == NewLog:
		return service + " keeps logging a new error"
	case h.Kind == Skipped:
		return fmt.Sprintf("Requests to %s (%s) succeed without their usual call %s", service, h.Name, h.Call)
	case h.Kind == LostContext:
		return fmt.Sprintf("Calls from %s to %s start new traces", service, entity.ServiceName(h.Name))
	case h.Kind == Failing:
		return fmt.Sprintf("Background calls from %s to %s fail", service, entity.ServiceName(h.Peer))
	case h.Peer != "":
		return fmt.Sprintf("Background calls from %s to %s have stopped", service, entity.ServiceName(h.Peer))
	}

	return fmt.Sprintf("%s has stopped running %s", service, h.Name)
}

// Find returns the harm in some windows, which are sorted and may have gaps. The start of a harm depends only on the
// windows up to Harm.Fired.
func Find(windows []*Window) (found []Harm) {
	starts := firstWindows(windows)

	for _, s := range subjects(windows) {
		switch s.class {
		case errorLog:
			found = append(found, findNewLogs(windows, s)...)
		case backgroundCall:
			found = slices.Concat(found, findSilences(windows, s, nil), findFailures(windows, s))
		case detachedCall: // it follows backgroundCall, whose calls it may include
			found = appendOthers(found, findFailures(windows, s))
		case requestCall:
			found = append(found, findSkips(windows, s)...)
		case answeredCall:
			found = append(found, findLostContext(windows, s)...)
		case replica:
			found = append(found, findSilences(windows, s, starts[s.pool()])...)
		case handler: // the spans of callers show the requests that nobody takes over
			silences := findSilences(windows, s, starts[s.pool()])
			found = appendOthers(found, slices.DeleteFunc(silences, func(h Harm) bool { return !h.IsTakenOver }))
		default:
			found = append(found, appendOthers(findSilences(windows, s, nil), findMissedRuns(windows, s, starts[s.pool()]))...)
		}
	}

	return found
}

// appendOthers appends the harm that no other test has found at the same time.
func appendOthers(found, more []Harm) []Harm {
	for _, h := range more {
		isSame := func(other Harm) bool {
			hasKey := other.Kind == h.Kind && other.Service == h.Service && other.Name == h.Name && other.Peer == h.Peer
			return hasKey && other.Range.Start < h.Range.End && h.Range.Start < other.Range.End
		}

		if !slices.ContainsFunc(found, isSame) {
			found = append(found, h)
		}
	}

	return found
}

// run is a sequence of harmed windows.
type run struct {
	Harm
	windows  int
	evidence float64
}

func (r *run) add(w *Window, count, evidence float64) {
	r.Range = summary.Range{Start: cmp.Or(r.Range.Start, w.End-WindowMillis), End: w.End}
	r.Count += count
	r.windows++
	r.evidence += min(evidence, windowEvidence)
}

func (r *run) fireIf(isHarm bool) {
	if isHarm && r.Fired == 0 && r.evidence >= harmEvidence {
		r.Fired = r.Range.End
	}
}

// end appends the harm of r if it has fired, and starts the next run.
func (r *run) end(found []Harm, s subject, kind Kind, isOngoing bool) []Harm {
	h := r.Harm
	*r = run{}

	if h.Fired == 0 {
		return found
	}

	h.Kind = kind
	h.Service = s.service
	h.Ongoing = isOngoing

	switch s.class {
	case backgroundCall, detachedCall:
		h.Peer = s.name
	case requestCall:
		h.Name = s.request
		h.Call = s.name
	default:
		h.Name = s.name
	}

	return append(found, h)
}

// usual describes the windows in which a subject had reason to work, other than its harm.
type usual struct {
	windows, idleWindows float64
	// These are the recent means per window.
	spans, pooled, demand float64
}

func (u *usual) learn(spans, pooled, demand float64) {
	u.windows++
	if spans == 0 {
		u.idleWindows++
	}

	weight := 1 / min(u.windows, recentWindows)
	u.spans += weight * (spans - u.spans)
	u.pooled += weight * (pooled - u.pooled)
	u.demand += weight * (demand - u.demand)
}

// findSilences returns the periods without the spans of a steady subject, in which its service still sent other spans and
// nothing else did its work, as after a job is renamed. A replica is also returned if the others do its work.
// starts has the first windows of the replicas that could replace s.
func findSilences(windows []*Window, s subject, starts map[string]int64) (found []Harm) {
	spans, _ := series(windows, s)
	pooled, _ := series(windows, s.pool())
	others, _ := series(windows, subject{class: allSpans, service: s.service})
	demand, _ := series(windows, demandOf(s.service))
	detached, _ := series(windows, subject{class: detachedCall, service: s.service, name: s.name})

	kind := Stopped
	if s.isReplica() {
		kind = Silent
		demand = pooled
	}

	var (
		normal, beforeRun        usual
		r                        run
		pooledInRun, othersInRun float64
		lastSeen                 int64
	)

	for i, w := range windows {
		// A single window with detached calls may only have a request that ends in the next one.
		continuesDetached := s.class == backgroundCall && r.windows > 0 && detached[i] > 0 && detached[i-1] > 0

		switch {
		case spans[i] > 0:
			if r.Fired != 0 || r.windows >= minWindows && normal.windows > normal.idleWindows {
				normal = beforeRun
			}

			found = r.end(found, s, kind, false)
			normal.learn(spans[i], pooled[i], demand[i])
			beforeRun = normal
			pooledInRun, othersInRun = 0, 0
			lastSeen = w.End
		case continuesDetached: // the work has resumed, but is no longer recognized
			return r.end(found, s, kind, false)
		case isReplaced(starts, s, lastSeen, w.End):
			found = r.end(found, s, kind, false)
		case demand[i] <= minDemand*beforeRun.demand, s.isReplica() && normal.windows == 0:
		default:
			normal.learn(0, pooled[i], demand[i])
			r.add(w, beforeRun.spans, -math.Log((beforeRun.idleWindows+1)/(beforeRun.windows+2)))

			pooledInRun += pooled[i]
			othersInRun += others[i]

			isLost := lacks(pooledInRun, beforeRun.pooled*float64(r.windows), r.Count)
			isRecent := r.windows <= 2*minWindows && w.End-lastSeen <= maxDelayMillis
			isSilent := beforeRun.windows >= minHistory && r.windows >= minWindows && isRecent && othersInRun > 0

			// The test fires again if the other replicas fall behind.
			if isSilent && isLost && r.IsTakenOver {
				r.Fired = 0
			}
			if r.Fired == 0 {
				r.IsTakenOver = !isLost
			}

			r.fireIf(isSilent && (isLost || s.isReplica()))
		}

		// Such work runs only at times, so its end is no harm.
		if r.Fired == 0 && r.windows >= minWindows && beforeRun.windows < minHistory && !s.isReplica() {
			return found
		}
	}

	return r.end(found, s, kind, true)
}

// isReplaced reports whether a newer replica or job has started by a time, and not long before s was last seen.
func isReplaced(starts map[string]int64, s subject, lastSeen, now int64) bool {
	// A rolling update stops the old replica once the new one is ready.
	const overlapMillis = 2 * 60_000

	for _, start := range starts {
		if start > starts[s.name]+overlapMillis && start >= lastSeen-overlapMillis && start <= now {
			return true
		}
	}

	return false
}

// lacks reports whether a count is below its expectation by most of a missing number, which must itself be well above
// the chance variation of a bursty count.
func lacks(count, expected, missing float64) bool {
	const minShare, minPoolShare, deviations = 2.0 / 3, 0.2, 3

	return missing >= max(minPoolShare*expected, deviations*math.Sqrt(expected)) && expected-count >= minShare*missing
}

// findSkips returns the periods in which the requests of an operation succeed without a call that most of them have made, and
// without another call in its place. A lasting change is the new usual behavior.
func findSkips(windows []*Window, s subject) (found []Harm) {
	const minCallsPerRequest, maxWindows = 0.5, 90

	calls, _ := series(windows, s)

	// Most calls are never absent for long.
	if first := slices.IndexFunc(calls, func(n float64) bool { return n > 0 }); first < 0 || !slices.Contains(calls[first:], 0) {
		return nil
	}

	requests, _ := series(windows, subject{class: successes, service: s.service, request: s.request})
	pooled, _ := series(windows, subject{class: allRequestCalls, service: s.service, request: s.request})

	var (
		normal                     usual
		r                          run
		requestsInRun, pooledInRun float64
	)

	for i, w := range windows {
		isSteady := normal.windows >= minWindows && normal.idleWindows <= maxUsualErrors*normal.windows && normal.spans >= minCallsPerRequest*normal.demand

		switch {
		case requests[i] == 0:
		case calls[i] > 0, !isSteady:
			found = r.end(found, s, Skipped, false)
			requestsInRun, pooledInRun = 0, 0

			normal.learn(calls[i], pooled[i], requests[i])
		case r.windows == maxWindows:
			return r.end(found, s, Skipped, false)
		default:
			requestsInRun += requests[i]
			pooledInRun += pooled[i]

			// The calls of one request are not independent.
			r.add(w, requests[i]*normal.spans/normal.demand, requests[i]*min(1, normal.spans/normal.demand))
			r.fireIf(lacks(pooledInRun, requestsInRun*normal.pooled/normal.demand, r.Count))
		}
	}

	return r.end(found, s, Skipped, true)
}

// findLostContext returns the periods in which no span of a callee answers the calls of a service, and that callee starts as
// many more traces. Spans that are late or lost start none.
func findLostContext(windows []*Window, s subject) (found []Harm) {
	const minShare = 2.0 / 3

	answered, _ := series(windows, s)
	roots, _ := series(windows, subject{class: allReplicas, service: s.name})
	demand, _ := series(windows, subject{class: allSpans, service: s.service})

	var (
		normal usual
		r      run
	)

	for i, w := range windows {
		expected := normal.spans * demand[i] / normal.demand

		switch {
		case demand[i] == 0:
		case answered[i] == 0 && normal.windows >= minWindows && roots[i]-normal.pooled >= minShare*expected:
			r.add(w, expected, expected)
			r.fireIf(r.Count >= minHistory)
		case answered[i] > 0 || r.Fired == 0:
			found = r.end(found, s, LostContext, false)
			normal.learn(answered[i], roots[i], demand[i])
		}
	}

	return r.end(found, s, LostContext, true)
}

// findFailures returns the periods in which nearly all calls of a subject fail, although they have worked.
func findFailures(windows []*Window, s subject) (found []Harm) {
	// recoveryWindows keeps a few successes from ending the harm.
	const recoveryWindows = 3

	var (
		r                       run
		usualCalls, usualErrors float64
		healthyWindows          int
	)

	calls, failed := series(windows, s)

	for i, w := range windows {
		hasWorked := usualCalls >= minHistory && usualErrors <= maxUsualErrors*usualCalls

		switch {
		case calls[i] == 0:
		case hasWorked && failed[i] >= nearlyAll*calls[i], r.Fired != 0 && 2*failed[i] >= calls[i]:
			healthyWindows = 0

			r.add(w, failed[i], failed[i]*math.Log(nearlyAll*usualCalls/(usualErrors+1)))
			r.fireIf(r.Count >= minFailures && r.Range.End-r.Range.Start >= minWindows*WindowMillis)
		case r.Fired != 0 && healthyWindows+1 < recoveryWindows:
			healthyWindows++
		default:
			found = r.end(found, s, Failing, false)
			usualCalls += calls[i]
			usualErrors += failed[i]
		}
	}

	return r.end(found, s, Failing, true)
}

// findNewLogs returns the periods in which an error message keeps recurring that no earlier window has, other than the
// windows of such periods.
func findNewLogs(windows []*Window, s subject) (found []Harm) {
	var (
		r                          run
		cleanWindows, quietWindows float64
	)

	records, _ := series(windows, s)

	for i := startOfLogs(windows); i < len(windows); i++ {
		switch {
		case records[i] > 0 && cleanWindows < minHistory:
			return found
		case records[i] > 0:
			quietWindows = 0

			r.add(windows[i], records[i], math.Log(cleanWindows+2))
			r.fireIf(r.Range.End-r.Range.Start >= minWindows*WindowMillis)
		case r.windows == 0:
			cleanWindows++
		case quietWindows+1 < logRecoveryWindows:
			quietWindows++
		case r.Fired == 0: // the message occurs at times
			return found
		default:
			found = r.end(found, s, NewLog, false)
		}
	}

	return r.end(found, s, NewLog, true)
}

// startOfLogs returns the first window in which logs were collected. A system that logs only its problems has no records while
// it is healthy, so the collection has begun late only if the first records include routine ones.
func startOfLogs(windows []*Window) int {
	all, routine := unique.Make(subject{class: allLogs}), unique.Make(subject{class: routineLogs})

	first := slices.IndexFunc(windows, func(w *Window) bool { return w.counts[all].spans > 0 })
	if first < 0 || windows[first].counts[routine].spans == 0 {
		return 0
	}

	return first
}
