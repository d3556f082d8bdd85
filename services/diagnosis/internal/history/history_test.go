package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

type record = diagnosisv1.IncidentRecord

func at(hour int) time.Time { return time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC) }

// failures returns an incident in which a tenth of the checkouts fail for five minutes.
func failures(hour int) *record {
	return &record{
		CreateTime: timestamppb.New(at(hour)),
		Signals:    []*diagnosisv1.IncidentRecord_Signal{{Entity: "web", Operation: "POST /checkout", Harm: "failed"}},
		Incident: &diagnosisv1.Incident{
			Id: fmt.Sprintf("%05d", hour), State: diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED,
			StartTime: timestamppb.New(at(hour)), LastTime: timestamppb.New(at(hour).Add(5 * time.Minute)),
			Severity: diagnosisv1.Severity_SEVERITY_WARNING, Verdict: diagnosisv1.Verdict_VERDICT_CONFIRMED,
			Impact: &diagnosisv1.Impact{Requests: 1000, FailedRequests: 100, FailureRatio: 0.1, Harm: "failed", Errors: errorGroups("no wallet for <*>")},
			Causes: []*diagnosisv1.Cause{{
				ServiceId: "cart", FaultType: "errors", Confidence: 0.98,
			}},
		},
	}
}

func errorGroups(patterns ...string) (groups []*diagnosisv1.ErrorGroup) {
	for _, pattern := range patterns {
		groups = append(groups, &diagnosisv1.ErrorGroup{Pattern: pattern, Share: 0.5})
	}
	return groups
}

func action(hour int, comment string) *diagnosisv1.UserAction {
	return &diagnosisv1.UserAction{Actor: "ann", Time: timestamppb.New(at(hour).Add(time.Minute)), Comment: comment}
}

func falseAlarm(hour int) *record {
	r := failures(hour)
	report.SetDisposition(r, &diagnosisv1.Disposition{Kind: diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM, Action: action(hour, "")})
	return r
}

func stated(hour int, service, faultType, comment string) *record {
	r := failures(hour)
	r.Incident.Feedback = &diagnosisv1.Feedback{ServiceId: service, FaultType: faultType, Comment: comment, CreateTime: action(hour, "").GetTime()}
	return r
}

// apply returns the last of some records with its history, and the IDs to list.
func apply(records ...*record) (*diagnosisv1.Incident, []string) {
	var precedents []*Precedent
	for _, r := range records {
		precedents = append(precedents, NewPrecedent(r))
	}

	last := records[len(records)-1]
	i := report.Public(last)
	return i, Apply(i, last, precedents)
}

func TestThirdIncidentShowsCorrectionsAndIsNotConfirmed(t *testing.T) {
	first := stated(1, "cart", "bad_config", "")
	first.Remediations = []*diagnosisv1.IncidentRecord_Remediation{
		{Outcome: &diagnosisv1.ReportOutcomeRequest{Title: "Revert cart", Recovered: true}},
		{Outcome: &diagnosisv1.ReportOutcomeRequest{Title: "Restart cart"}},
	}

	i, listed := apply(first, stated(2, "cart", "bad_config", "The file\nwas broken"), failures(3))
	require.Equal(t, []string{"00002", "00001"}, listed)
	require.Equal(t, "Seen twice before. The cause was corrected to cart (bad config) twice. Last fixed by: Revert cart. Last note: The file was broken.",
		i.GetHistory().GetSummary())
	require.Equal(t, diagnosisv1.Verdict_VERDICT_INCONCLUSIVE, i.GetVerdict())
	require.Less(t, i.GetCauses()[0].GetConfidence(), 0.9)

	i, _ = apply(first, stated(2, "cart", "errors", ""), failures(3))
	require.Equal(t, diagnosisv1.Verdict_VERDICT_CONFIRMED, i.GetVerdict(), "the latest judgment was a confirmation")
}

func TestHistoryHasOnlyEarlierIncidentsOfTheCause(t *testing.T) {
	unrelated, correctedToCause, duplicate := failures(1), stated(2, "cart", "errors", ""), failures(3)
	unrelated.Incident.Causes[0].ServiceId = "mail"
	correctedToCause.Incident.Causes[0].ServiceId = "web"
	report.SetDisposition(duplicate, &diagnosisv1.Disposition{Kind: diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE})

	_, listed := apply(unrelated, correctedToCause, duplicate, failures(9), failures(4))
	require.Equal(t, []string{"00002"}, listed)

	duplicate.Incident.Notes = []*diagnosisv1.UserAction{action(3, "Clear the cache")}
	i, listed := apply(correctedToCause, duplicate, failures(4))
	require.Equal(t, []string{"00003", "00002"}, listed)
	require.EqualValues(t, 1, i.GetHistory().GetCount())

	otherError := failures(2)
	otherError.Incident.Impact.Errors = errorGroups("checksum mismatch")

	i, _ = apply(unrelated, otherError, failures(4))
	require.Nil(t, i.GetHistory())
}

func TestNewErrorLogsOfOneServiceDiffer(t *testing.T) {
	logs := func(r *record, message string) *record {
		r.Incident.Causes = nil
		r.Incident.Impact = nil
		r.Incident.ServiceIds = []string{"mail"}
		r.Incident.Alerts = []*diagnosisv1.IncidentAlert{{ServiceId: "mail", Kind: "new_error_log", Error: message}}

		return r
	}

	i, _ := apply(logs(failures(1), "relay denied"), logs(failures(2), "relay denied"))
	require.EqualValues(t, 1, i.GetHistory().GetCount())

	i, _ = apply(logs(failures(1), "relay denied"), logs(failures(2), "disk full"))
	require.Nil(t, i.GetHistory())

	i, _ = apply(logs(falseAlarm(1), "relay denied"), logs(failures(2), "disk full"))
	require.Nil(t, i.GetDowngrade())
}

func TestConcurrentIncidentWasNotSeenBefore(t *testing.T) {
	concurrent := failures(1)
	concurrent.Incident.LastTime = timestamppb.New(at(3))

	i, _ := apply(concurrent, failures(2))
	require.Nil(t, i.GetHistory())
}

func TestNoteIsNotDisplacedByLaterIncidents(t *testing.T) {
	records := []*record{failures(1)}
	records[0].Incident.Notes = []*diagnosisv1.UserAction{action(1, "Clear the cache")}

	for hour := 2; hour <= 9; hour++ {
		records = append(records, failures(hour))
	}

	i, listed := apply(records...)
	require.EqualValues(t, 8, i.GetHistory().GetCount())
	require.Equal(t, []string{"00008", "00007", "00006", "00005", "00001"}, listed)
}

func TestChangeAtTheEndIsAnUnverifiedFix(t *testing.T) {
	deploy := func(service, version string, after time.Duration) *diagnosisv1.Change {
		return &diagnosisv1.Change{
			Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, Service: service, ServiceId: service, Version: version, Time: timestamppb.New(at(1).Add(after)),
		}
	}

	r := failures(1)
	r.Incident.Changes = []*diagnosisv1.Change{deploy("cart", "2", time.Minute), deploy("web", "7", 290*time.Second)}
	require.Empty(t, Describe(r).GetFix())

	r.Incident.Changes = append(r.Incident.Changes, deploy("cart", "1", 295*time.Second))
	require.Equal(t, "Deploy of cart (1)", Describe(r).GetFix())
	require.False(t, Describe(r).GetFixVerified())
}

func TestFalseAlarmLowersOnlyIdenticalIncidentsWithoutGreaterHarm(t *testing.T) {
	for name, tc := range map[string]struct {
		change    func(r *record, i *diagnosisv1.Incident)
		isLowered bool
		summary   string
	}{
		"identical":       {change: func(*record, *diagnosisv1.Incident) {}, isLowered: true},
		"error not known": {change: func(_ *record, i *diagnosisv1.Incident) { i.Impact.Errors = nil }, isLowered: true},
		"few requests": {isLowered: true, change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact = &diagnosisv1.Impact{Requests: 30, FailedRequests: 6, FailureRatio: 0.2, Harm: "failed"}
		}},
		"one user so far": {isLowered: true, change: func(_ *record, i *diagnosisv1.Incident) { i.Impact.Errors = errorGroups("no wallet for ann") }},
		"further error": {summary: "it has a new error (ledger corrupted)", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact.Errors = errorGroups("no wallet for <*>", "ledger corrupted")
		}},
		"further route": {summary: "it also affects web POST /refund", change: func(r *record, _ *diagnosisv1.Incident) {
			r.Signals = append(r.Signals, &diagnosisv1.IncidentRecord_Signal{Entity: "web", Operation: "POST /refund", Harm: "failed"})
		}},
		"further minor harm": {isLowered: true, change: func(r *record, _ *diagnosisv1.Incident) {
			r.Signals = append(r.Signals, &diagnosisv1.IncidentRecord_Signal{Entity: "web", Operation: "GET /", Harm: "slow", Minor: true})
		}},
		"change": {summary: "it began with a change (new URL)", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Changes = []*diagnosisv1.Change{{Kind: diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG, ServiceId: "cart", Time: i.GetStartTime(), Description: "new URL"}}
		}},
		"spike": {summary: "its worst 30s are 10.0 times as bad", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact.Chart = &diagnosisv1.Chart{Points: []*diagnosisv1.ChartPoint{{Time: i.GetLastTime(), Value: 1}}}
		}},
		"other type": {change: func(_ *record, i *diagnosisv1.Incident) { i.Causes[0].FaultType = "memory" }},
		"other cohort": {change: func(_ *record, i *diagnosisv1.Incident) {
			i.Causes[0].Cohort = &diagnosisv1.Cohort{Key: "zone", Value: "b"}
		}},
		"other route":  {change: func(r *record, _ *diagnosisv1.Incident) { r.Signals[0].Operation = "GET /cart" }},
		"confirmed":    {change: func(r *record, _ *diagnosisv1.Incident) { r.Incident = stated(2, "cart", "errors", "").GetIncident() }},
		"expired":      {change: func(r *record, _ *diagnosisv1.Incident) { r.CreateTime = timestamppb.New(at(31 * 24)) }},
		"opened first": {change: func(r *record, _ *diagnosisv1.Incident) { r.CreateTime = timestamppb.New(at(1)) }},
		"more severe": {summary: "its severity is critical instead of warning", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Severity = diagnosisv1.Severity_SEVERITY_CRITICAL
		}},
		"more fail": {summary: "22% of the requests fail instead of 10%", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact.FailureRatio = 0.22
		}},
		"slower": {summary: "its delay is 2s", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact.Delay = durationpb.New(2 * time.Second)
		}},
		"longer": {summary: "it lasts much longer than 5m0s", change: func(_ *record, i *diagnosisv1.Incident) {
			i.LastTime = timestamppb.New(at(2).Add(11 * time.Minute))
		}},
		"more traffic": {summary: "it harms far more than 100 requests", change: func(_ *record, i *diagnosisv1.Incident) {
			i.Impact = &diagnosisv1.Impact{Requests: 9000, FailedRequests: 900, FailureRatio: 0.1, Harm: "failed"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			next := failures(2)
			tc.change(next, next.GetIncident())

			i, _ := apply(falseAlarm(1), next)
			require.Equal(t, tc.isLowered, i.GetSeverity() == diagnosisv1.Severity_SEVERITY_INFO)
			require.Equal(t, tc.isLowered, i.GetDowngrade() != nil)
			require.Contains(t, i.GetHistory().GetSummary(), tc.summary)
		})
	}
}

func TestChanceDoesNotReopenAnIncidentThatWasMarkedEarly(t *testing.T) {
	marked, later := failures(1), failures(1)
	marked.Incident.Impact = &diagnosisv1.Impact{Requests: 70, FailureRatio: 0.38, Harm: "failed"}
	later.Incident.Impact = &diagnosisv1.Impact{Requests: 700, FailureRatio: 0.5, Harm: "failed"}

	peak := &diagnosisv1.ChartPoint{Time: later.GetIncident().GetLastTime(), Value: 0.68}
	later.Incident.Impact.Chart = &diagnosisv1.Chart{Points: []*diagnosisv1.ChartPoint{peak}}
	later.Incident.Severity = diagnosisv1.Severity_SEVERITY_CRITICAL // after five minutes
	require.Empty(t, Outgrows(later, marked))

	peak.Value = 1
	require.Contains(t, Outgrows(later, marked), "its worst 30s")
}

func TestLaterConfirmationOverridesFalseAlarm(t *testing.T) {
	i, _ := apply(falseAlarm(1), failures(2), failures(3))
	require.Equal(t, "00001", i.GetDowngrade().GetFalseAlarmId())
	require.Equal(t, diagnosisv1.Severity_SEVERITY_WARNING, i.GetDowngrade().GetOriginalSeverity())

	i, _ = apply(falseAlarm(1), stated(2, "cart", "errors", ""), failures(3))
	require.Nil(t, i.GetDowngrade())
}

func TestFalseAlarmDoesNotRaiseTheVerdict(t *testing.T) {
	i, _ := apply(stated(1, "cart", "bad_config", ""), falseAlarm(2))
	require.Equal(t, diagnosisv1.Verdict_VERDICT_INCONCLUSIVE, i.GetVerdict())
}
