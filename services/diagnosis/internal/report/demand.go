package report

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxRecoverySignals limits the signals in a response. The decisive ones are first.
const maxRecoverySignals = 8

var recoveryStates = map[incident.RecoveryState]struct {
	value  diagnosisv1.Recovery
	reason string
}{
	incident.NoTraffic:    {diagnosisv1.Recovery_RECOVERY_UNKNOWN, "There is too little recent traffic or telemetry"},
	incident.Recovered:    {diagnosisv1.Recovery_RECOVERY_RECOVERED, "The signals of the incident returned to their baseline"},
	incident.Unstable:     {diagnosisv1.Recovery_RECOVERY_UNKNOWN, "A signal has not been normal for the whole period"},
	incident.NotRecovered: {diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED, "A signal is abnormal"},
}

// RecoveryOf converts the result of a recovery check.
func RecoveryOf(r incident.Recovery) *diagnosisv1.CheckRecoveryResponse {
	state, first := recoveryStates[r.State], r.Signals[0]
	out := &diagnosisv1.CheckRecoveryResponse{Recovery: state.value, Improved: r.IsImproved, Settling: r.State == incident.Unstable}

	for _, s := range r.Signals {
		// The harm of several owners is measured on one series.
		isListed := slices.ContainsFunc(out.GetSignals(), func(other *diagnosisv1.RecoverySignal) bool { return other.GetTitle() == text(s.Title()) })
		if isListed || len(out.GetSignals()) == maxRecoverySignals || !s.CountsRequests() && !s.IsNew {
			continue
		}

		signal := &diagnosisv1.RecoverySignal{
			Title: text(s.Title()), Unit: s.Unit(), Baseline: s.Usual(), During: s.During, Recovery: recoveryStates[s.State].value,
		}
		if s.HasCurrent {
			signal.Current = &s.Current
		}

		out.Signals = append(out.Signals, signal)
	}

	switch worse := slices.IndexFunc(r.Signals, func(s incident.Signal) bool { return s.IsWorse && s.State == incident.NotRecovered }); {
	case worse >= 0:
		out.Worsened = true
		out.Reason = fmt.Sprintf("A signal is worse than before the change (%s).", text(r.Signals[worse].Title()))
	case r.State == incident.Recovered:
		out.Reason = state.reason + "."
	case r.IsImproved:
		out.Reason = fmt.Sprintf("The impact fell by at least half. %s (%s).", state.reason, text(first.Title()))
	case first.IsNew && r.State == incident.NotRecovered:
		out.Reason = fmt.Sprintf("A new alert fires (%s).", text(first.Title()))
	default:
		out.Reason = fmt.Sprintf("%s (%s).", state.reason, text(first.Title()))
	}

	return out
}

// SelectDiagnosis returns the diagnosis of the most severe incident that has a cause and affects a service in a range, with
// the other incidents of the range as concurrent faults. service may be empty. It returns nil if there is no such incident.
func SelectDiagnosis(incidents []*diagnosisv1.Incident, r evidence.Range, service string) *diagnosisv1.DiagnoseResponse {
	incidents = slices.DeleteFunc(slices.Clone(incidents), func(i *diagnosisv1.Incident) bool {
		return FirstCause(i) == nil || !Fault(i).Overlaps(r)
	})

	// Among equally severe incidents, the user has most likely meant the one that fills most of the range.
	overlap := func(i *diagnosisv1.Incident) evidence.Time {
		return min(r.End, Fault(i).End) - max(r.Start, Fault(i).Start)
	}

	var answer *diagnosisv1.Incident

	for _, i := range incidents {
		affects := slices.ContainsFunc(i.GetServiceIds(), func(id string) bool { return entity.MatchService(service, id) })
		isBetter := answer == nil || i.GetSeverity() > answer.GetSeverity() || i.GetSeverity() == answer.GetSeverity() && overlap(i) > overlap(answer)

		if affects && isBetter && !i.GetChronic() {
			answer = i
		}
	}

	if answer == nil {
		return nil
	}

	return WithConcurrent(answer, incidents)
}

// WithConcurrent returns the diagnosis of one of some incidents, with the others as concurrent faults.
func WithConcurrent(answer *diagnosisv1.Incident, incidents []*diagnosisv1.Incident) *diagnosisv1.DiagnoseResponse {
	out := &diagnosisv1.DiagnoseResponse{Diagnosis: diagnosisOf(answer)}

	for _, i := range incidents {
		if i != answer {
			out.Concurrent = append(out.Concurrent, diagnosisOf(i))
		}
	}

	return out
}

// diagnosisOf returns the fields of an incident that an on-demand diagnosis has, and its feedback.
func diagnosisOf(i *diagnosisv1.Incident) *diagnosisv1.Incident {
	return &diagnosisv1.Incident{
		Title: i.GetTitle(), StartTime: i.GetStartTime(), EndTime: i.GetLastTime(), Warnings: i.GetWarnings(),
		Verdict: i.GetVerdict(), Causes: i.GetCauses(), RejectedCauses: i.GetRejectedCauses(), Changes: i.GetChanges(),
		Services: i.GetServices(), ServiceIds: i.GetServiceIds(), Feedback: i.GetFeedback(),
		Impact: i.GetImpact(), HarmedOperations: i.GetHarmedOperations(), Difference: i.GetDifference(), LastTime: i.GetLastTime(),
		Namespace: i.GetNamespace(), Cluster: i.GetCluster(), Environment: i.GetEnvironment(),
	}
}
