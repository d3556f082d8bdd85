package lifecycle

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/group"
	"github.com/triflow/triflow/pkg/rca/harm"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// explain implements rca.Explainer.
func (st *step) explain(parts []rca.Part, g *group.Incident) *rca.Finding {
	if st.Explain == nil {
		return nil
	}

	found, err := st.Explain(parts, g.IsPageDue())
	st.explainErrors[g] = err

	return found
}

// describe returns a record with the diagnosis of an incident or, if it has none, with what its detectors have measured. It
// returns nil if no alert of the incident is observed.
func (st *step) describe(g *group.Incident) *diagnosisv1.IncidentRecord {
	parts := rca.PartsOf(g)
	if len(parts) == 0 {
		return nil
	}

	found := st.grouping.Findings[g]
	if found == nil {
		found = st.Detection.Describe(parts)
	}

	record := newRecord(st.Snapshot, found.Incident)
	if err := st.explainErrors[g]; err != nil && st.grouping.Findings[g] == nil {
		report.Warn(record.GetIncident(), "The cause is not known yet, because "+err.Error()+".")
	}

	return record
}

// revise returns the next version of a record with its stored diagnosis, or with the diagnosis of next.
func (st *step) revise(old, next *diagnosisv1.IncidentRecord, isOpen, isExplained bool) Update {
	before, after := old.GetIncident(), next.GetIncident()
	kept := proto.CloneOf(old)

	// Two analyses may place the end of the same harm one window apart.
	hasContinued := fault(next).End.Sub(fault(old).End) > eventtime.Step
	isSideEffect := after.GetSeverity() == diagnosisv1.Severity_SEVERITY_INFO && before.GetSeverity() > after.GetSeverity()
	hasNews := hasContinued || st.isExplainable(old) && st.hasNewEvidence(old, next)
	staysResolved := !report.IsOpen(before) && !isOpen

	switch {
	case staysResolved && (report.IsOpen(after) || isSideEffect || !hasNews):
		report.ContinueChart(kept.GetIncident(), after)
	case !st.isExplainable(old), losesCause(after, before, isExplained), showsOnlyBacklog(after, before), blamesRejectedChange(after, before):
		st.extend(kept, next)
	case contradicts(after, before) && after.GetSeverity() <= before.GetSeverity() && st.hold(kept):
	default:
		after.Id = before.GetId()
		after.Anomalies = before.GetAnomalies()
		after.Difference = before.GetDifference()
		after.Messages = slices.Clone(before.GetMessages())
		next.CreateTime = old.GetCreateTime()
		report.KeepUserInput(after, before)
		report.KeepDetails(after, before)
		report.RecordRevisions(after, before)

		return Update{New: next, Diagnosed: true}
	}

	return Update{New: kept}
}

// losesCause reports whether a named cause would be replaced by no explanation.
func losesCause(after, before *diagnosisv1.Incident, isExplained bool) bool {
	return report.FirstCause(before) != nil && (!isExplained || report.IsUnexplained(after))
}

// showsOnlyBacklog reports whether the outage of a consumer would be replaced by the backlog that it has left.
func showsOnlyBacklog(after, before *diagnosisv1.Incident) bool {
	was, is := report.FirstCause(before), report.FirstCause(after)

	isBacklog := was.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_DOWN && is.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_CONSUMER_LAG
	isDraining := after.GetImpact().GetHarm() == string(harm.Slow)

	return was.GetServiceId() == is.GetServiceId() && isBacklog && isDraining
}

// blamesRejectedChange reports whether a cause would be replaced, without confirmation, by a change of another entity
// that was rejected when the telemetry of the onset was complete. The sample of that time only shrinks afterward, and
// loses the successful calls that cleared the change.
func blamesRejectedChange(after, before *diagnosisv1.Incident) bool {
	isSettled := report.Fault(before).Duration() > lastExport+alert.OnsetTolerance && before.GetVerdict() != diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	if !isSettled || report.SameEntity(after, before) || after.GetVerdict() == diagnosisv1.Verdict_VERDICT_CONFIRMED {
		return false
	}

	for _, c := range after.GetChanges() {
		if earlier := findChange(before, c); c.GetImplicated() && earlier != nil && !earlier.GetImplicated() {
			return true
		}
	}

	return false
}

// contradicts reports whether the first cause changed other than by becoming more specific.
func contradicts(after, before *diagnosisv1.Incident) bool {
	was, is := report.FirstCause(before), report.FirstCause(after)
	if was == nil {
		return false
	}

	refined := was.GetServiceId() == is.GetServiceId() && was.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_UNKNOWN

	return !refined && !report.SameCause(after, before)
}

// extend updates the harm and the figures of a record, and keeps its diagnosis.
func (st *step) extend(record, next *diagnosisv1.IncidentRecord) {
	i, found := record.GetIncident(), next.GetIncident()

	i.Adopted = found.GetAdopted()
	report.AddOperations(record, next)

	record.DisputeTime = nil
	if record.GetManualEnd() == 0 && len(record.GetRemediations()) == 0 { // verification checks the harm that an action was for
		addSignals(record, next.GetSignals())
	}

	if st.coversStart(record) {
		i.Impact = found.GetImpact()
		return
	}

	report.ContinueChart(i, found)
	report.ContinueErrors(i, found)
	report.Warn(i, "The causes and the impact describe only the first part of this long incident.")
}

// hold records that the pass contradicts an incident, and reports whether to keep the incident as it is for now.
func (st *step) hold(record *diagnosisv1.IncidentRecord) bool {
	now := st.Snapshot.Range.End.UTC()

	if record.GetDisputeTime() == nil {
		record.DisputeTime = timestamppb.New(now)
	}

	if !st.Provisional || now.Sub(record.GetDisputeTime().AsTime()).Abs() >= HoldTime {
		record.DisputeTime = nil
		return false
	}

	st.postpone(st.now.Add(eventtime.Step))

	return true
}

// addSignals adds the signals that a record lacks.
func addSignals(record *diagnosisv1.IncidentRecord, signals []*diagnosisv1.IncidentRecord_Signal) {
	for _, s := range signals {
		isKnown := slices.ContainsFunc(record.GetSignals(), func(own *diagnosisv1.IncidentRecord_Signal) bool {
			isSamePlace := own.GetEntity() == s.GetEntity() && own.GetPeer() == s.GetPeer() && own.GetOperation() == s.GetOperation()
			return isSamePlace && own.GetKind() == s.GetKind() && own.GetHarm() == s.GetHarm()
		})

		if !isKnown && len(record.GetSignals()) < maxSignals {
			record.Signals = append(record.Signals, s)
		}
	}
}
