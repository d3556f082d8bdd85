package mechanism

import (
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// mayHangInOwner reports whether callers give up waiting for the owner, and nothing shows that it has stopped.
func (a *analysis) mayHangInOwner() bool {
	if !a.isUnanswered() && !a.hasUnfinishedRequests() || a.failsAtOnce() || a.showsStop() || a.calls.Mostly(call.Refused) {
		return false
	}

	// The first failures of an outage include the slow calls that were in progress.
	e, c, later := a.main.Entry, a.charge, a.main.Window.Fault
	later.Start = later.Start.Add(later.Duration() / 2)

	calls := e.Sum(c.Calls, later) + e.Sum(c.FailedCalls, later)
	seconds := e.Sum(c.Seconds, later) + e.Sum(c.FailedSeconds, later)

	return seconds > minTimeoutSeconds*calls
}

// hangingService returns the cause of requests that have not ended in a service. A frozen process and a blocked call look
// alike until then.
func (a *analysis) hangingService(id string, charged symptom.Observation) faulttype.Located {
	charged.Kind = symptom.CallLatency
	charged.Entity = id

	return faulttype.Located{
		Entity: id, Kind: evidence.Service, Share: lastReachedShare, Observations: []symptom.Observation{charged},
		Title: "Requests hang in {entity} or its dependencies",
		Check: "A request has no span until it ends. Check whether {entity} is frozen, or waits for a lock, a pool or a dependency.",
	}
}

// hasUnfinishedRequests reports whether the owner is charged for its own work only because its requests have begun and
// not ended.
func (a *analysis) hasUnfinishedRequests() bool {
	return a.isOwnFailure() && a.isDelay() && 2*len(a.callsWithoutSpans()) > len(a.harmedCalls().Harmed())
}

// mayHangBehindOwner reports whether a blocked call explains the hanging requests as well as a frozen owner does.
func (a *analysis) mayHangBehindOwner(charged symptom.Observation) bool {
	if !a.mayHangInOwner() || len(charged.Instances) > 0 || a.missedExport(a.main.Owner) != "" {
		return false
	}

	if a.Calls.Senders().FailsScrapes(a.main.Owner, a.Fault.Range) {
		return false
	}
	return a.isRunning() || a.hasCommonDependency()
}

// hangOnset returns the time at which the first harmed calls began. They count as harm only when they end.
func (a *analysis) hangOnset() evidence.Time {
	onset := a.main.Window.Fault.Start
	wait := time.Duration(a.usage.during.secondsPerCall() * float64(time.Second))

	// Calls that end together have waited up to twice their mean time.
	if wait > a.main.Window.Fault.Duration() && a.main.Kind == harm.Slow {
		wait *= 2
	}
	return onset.Add(-wait)
}

// isRunning reports whether the owner has run since its requests began to hang. A frozen process exports its telemetry as
// soon as it continues.
func (a *analysis) isRunning() bool {
	during := evidence.Range{Start: a.hangOnset().Add(2 * baseline.Resolution), End: a.Fault.Range.End.Add(-baseline.Resolution)}
	return a.Calls.Senders().IsRunning(a.main.Owner, during)
}

// hasCommonDependency reports whether one blocked dependency can hold up all requests of the owner. Otherwise some of
// them would have ended.
func (a *analysis) hasCommonDependency() bool {
	// minEnded is the expected number of requests of which none ends by chance in 5% of cases.
	const minEnded = 3

	var requests float64

	calls := map[string]float64{}
	seconds := a.Fault.Range.End.Sub(a.hangOnset()).Seconds()

	for i := range a.Snapshot.Entries {
		e := &a.Snapshot.Entries[i]

		own := e.OwnWork(a.main.Owner)
		if own == nil {
			continue
		}

		expected := e.Sum(own.Calls, a.Window.Baseline...) * seconds / observedSeconds(e, a.Window)
		requests += expected

		for _, id := range e.Reached(a.main.Owner)[1:] {
			calls[id] += expected
		}
	}

	for _, blocked := range calls {
		if requests-blocked < minEnded {
			return true
		}
	}
	return false
}

// missedExport returns a sentence if a service has been silent since the requests began to hang, and has missed a periodic
// export of its metrics. Otherwise it returns "".
func (a *analysis) missedExport(id string) string {
	silent := evidence.Range{Start: a.hangOnset().Add(2 * baseline.Resolution), End: a.Fault.Range.End}
	due := evidence.Range{Start: a.hangOnset() - 1, End: min(silent.End, a.Snapshot.Range.End.Add(-harm.ExportDelay))}

	interval := a.Calls.Senders().MissedExport(id, silent, due)
	if interval == 0 {
		return ""
	}
	return fmt.Sprintf("%s has sent nothing since the requests began to hang, although it exported metrics every %s.", entity.ServiceName(id), interval)
}

// blockedService returns a service behind the owner that sends no spans for the requests that hang.
func (a *analysis) blockedService(charged symptom.Observation, id string) suspect {
	silence := a.missedExport(id)
	if silence == "" {
		return suspect{Located: a.hangingService(id, charged), grade: demonstrated}
	}

	s := a.dependency(id, charged, symptom.Unanswered, silence)
	s.grade = demonstrated
	s.Check = "A request has no span until it ends. Check whether {entity} is frozen."

	return s
}
