// Package lifecycle is the state machine of incidents. It is the same for harm in the request ledger, for harm in
// metrics and for bad states, and for live and replayed telemetry. This file has all transitions:
//
//	(none)   → open      an analysis finds harm that no incident has
//	open     → open      its harm continues; the explanation, the severity and the figures may change
//	open     → resolved  later telemetry shows that all its harm has ended
//	resolved → open      its harm has continued after its resolution, or has returned because its remediation was undone
//
// An incident is identified by its harm; see identity.go. All decisions use event time. Only live.go reads the clock.
package lifecycle

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// HoldTime is how long analyses must contradict an incident before it changes. It spans three live analyses.
	HoldTime = 10 * time.Second
	// minDuration is the length of symptoms from which an incident opens with an unconfirmed cause. Before that,
	// some senders have not exported their part of the evidence.
	minDuration = 15 * time.Second
)

// Pass is the result of one analysis with its context.
type Pass struct {
	// Snapshot ends at the event time of the pass.
	Snapshot *evidence.Snapshot
	Found    []rca.Incident
	// Stored has the incidents that are open, or overlap the snapshot or its RemediatedRanges. They are not modified.
	Stored []*diagnosisv1.IncidentRecord
	// IDs has those of all incidents of the tenant, including the ones that are not in Stored.
	IDs []string
	// Replayed has the incidents that a replay has set aside. One that is found again keeps its ID.
	Replayed []*diagnosisv1.IncidentRecord
	// Written is the range that is known to have new telemetry. It is empty if a restart or a reported change
	// caused the pass.
	Written evidence.Range
	// Provisional is true if another pass follows soon, so that a decision can wait.
	Provisional bool
	// Truncated is true if the data continues after the snapshot.
	Truncated bool
	// WriteTime is the wall-clock time of the last write to the analyzed range, if it is known.
	WriteTime time.Time
	// Streams has the latest event time of the telemetry that arrives as it is produced, for each lag behind the clock.
	Streams []evidence.Time
	Now     time.Time
	Rules   rules.List
}

// Update is a change to one incident. Old is nil for a new incident, and New for one that is removed.
type Update struct {
	Old, New *diagnosisv1.IncidentRecord
	// Diagnosed is true if the diagnosis of New comes from this pass.
	Diagnosed bool
}

// ID returns the ID of the incident.
func (u Update) ID() string {
	if u.New != nil {
		return u.New.GetIncident().GetId()
	}
	return u.Old.GetIncident().GetId()
}

// step holds the state of one call to Step.
type step struct {
	Pass
	updates  []Update
	deferred bool
}

// Step returns the updates that follow from p, and whether it deferred any to a later pass. It is deterministic.
func Step(p Pass) (updates []Update, deferred bool) {
	st := step{Pass: p}

	tracks, unclaimed := st.assign()
	for _, t := range tracks {
		switch {
		case fault(t.old).End > p.Snapshot.Range.End:
			// The incident has seen later data than this pass.
		case len(t.found) > 0:
			st.follow(t)
		case t.successor != nil:
			st.handOver(t)
		default:
			st.resolveUnfound(t.old)
		}
	}

	for _, next := range unclaimed {
		st.open(next)
	}

	for _, old := range p.Stored {
		st.recordUndos(old)
	}

	return st.updates, st.deferred
}

func (st *step) open(next *diagnosisv1.IncidentRecord) {
	i := next.GetIncident()

	isTentative := fault(next).Duration() < minDuration && i.GetVerdict() != diagnosisv1.Verdict_VERDICT_CONFIRMED
	if st.Provisional && report.IsOpen(i) && isTentative {
		st.deferred = true
		return
	}

	next.CreateTime = timestamppb.New(st.Now)

	if earlier := st.predecessor(next); earlier != nil {
		i.Id = earlier.GetIncident().GetId()
		next.CreateTime = earlier.GetCreateTime()
	}

	for n := uint32(0); st.isTaken(i.GetId()); n++ {
		i.Id = id.New(i.GetStartTime().AsTime(), n)
	}

	i.Live = st.isLive(i)

	st.put(Update{New: next, Diagnosed: true})
}

// follow updates an incident whose harm was found again.
func (st *step) follow(t *track) {
	t.dropEarlierFindings()

	old, next := t.old, t.combined()

	if reason := history.Outgrows(next, old.GetAtDisposition()); reason != "" && outlasts(next, old) {
		old = proto.CloneOf(old)
		report.VoidDisposition(old, reason)
	}

	u := st.revise(old, next)
	u.Old = t.old

	if t.recursIn(next) {
		addOnsets(u.New, next)
	}

	i := u.New.GetIncident()
	i.Live = report.IsOpen(i) && st.isLive(next.GetIncident())

	for _, absorbed := range t.absorbed {
		if st.isRemovable(absorbed) {
			addMessages(i, absorbed.GetIncident().GetMessages()...)
		}
	}

	st.put(u)
}

// revise returns the update of an incident to what was found of its harm.
func (st *step) revise(old, next *diagnosisv1.IncidentRecord) Update {
	before, after := old.GetIncident(), next.GetIncident()
	kept := proto.CloneOf(old)

	// Two analyses may place the end of the same harm one window apart.
	hasContinued := fault(next).End.Sub(fault(old).End) > eventtime.Step

	// Reopening pages again. Minor harm or a condition that outlasts the fault must not do that.
	isSideEffect := after.GetSeverity() == diagnosisv1.Severity_SEVERITY_INFO && before.GetSeverity() > after.GetSeverity()

	// Nor must harm from before the resolution. Analyses of different ranges can disagree about it in turn.
	isStale := report.IsOpen(after) && fault(next).End <= lastResolution(before)
	staysResolved := !report.IsOpen(before) && (!hasContinued || isSideEffect || isStale)

	switch {
	case staysResolved && (report.IsOpen(after) || !st.isExplainable(old) || !st.hasNewEvidence(old, next)):
		report.ContinueChart(kept.GetIncident(), after)
	case !st.isExplainable(old), losesCause(after, before), showsOnlyBacklog(after, before), blamesRejectedChange(after, before):
		st.extend(kept, next)
	case contradicts(after, before) && st.hold(kept):
	default:
		after.Id = before.GetId()
		after.Anomalies = before.GetAnomalies()
		after.Difference = before.GetDifference()
		after.Messages = slices.Clone(before.GetMessages())
		next.CreateTime = old.GetCreateTime()
		report.KeepUserInput(after, before)
		report.KeepDetails(after, before)
		report.RecordRevisions(after, before)

		return Update{Old: old, New: next, Diagnosed: true}
	}

	return Update{Old: old, New: kept}
}

// losesCause reports whether a named cause would be replaced by no explanation.
func losesCause(after, before *diagnosisv1.Incident) bool {
	return report.FirstCause(before) != nil && report.IsUnexplained(after)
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
	isSettled := report.Fault(before).Duration() > lastExport+onsetTolerance && before.GetVerdict() != diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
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

// extend updates the state, the harm and the figures of a record, and keeps its diagnosis.
func (st *step) extend(record, next *diagnosisv1.IncidentRecord) {
	i, found := record.GetIncident(), next.GetIncident()

	i.Severity = max(i.GetSeverity(), found.GetSeverity())
	i.Adopted = found.GetAdopted()
	report.AddOperations(record, next)
	report.SetEnd(i, max(fault(next).End, fault(record).End), report.IsOpen(found))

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

// handOver updates an incident whose harm is now explained as a part of another one. If nobody has seen it, only its
// messages remain. Otherwise it lasts as long as that harm, because resolving it would announce a recovery.
func (st *step) handOver(t *track) {
	if st.isRemovable(t.old) {
		st.updates = append(st.updates, Update{Old: t.old})
		return
	}

	if !report.IsOpen(t.old.GetIncident()) {
		return
	}

	next := proto.CloneOf(t.old)
	i := next.GetIncident()

	report.SetEnd(i, max(fault(t.joined).End, fault(next).End), report.IsOpen(t.joined.GetIncident()))
	report.Warn(i, "The harm of this incident is now explained as a part of incident "+t.successor.GetIncident().GetId()+".")

	next.DisputeTime = nil

	// No remediation may act on a cause that has been replaced.
	if !isPinned(next) {
		i.Verdict = diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	}

	st.put(Update{Old: t.old, New: next})
}

// resolveUnfound resolves an open incident whose harm was not found, if the snapshot would have shown it.
func (st *step) resolveUnfound(old *diagnosisv1.IncidentRecord) {
	if !report.IsOpen(old.GetIncident()) || !st.showsRecovery(old) {
		return
	}

	next := proto.CloneOf(old)
	if !st.hold(next) {
		report.SetEnd(next.GetIncident(), fault(old).End, false)
	}

	st.put(Update{Old: old, New: next})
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

	st.deferred = true

	return true
}

// put adds an update with its messages, unless it changes nothing.
func (st *step) put(u Update) {
	before, after := u.Old.GetIncident(), u.New.GetIncident()

	// Later rules do not change the grade of an incident that has ended.
	hasEnded := u.Old != nil && !report.IsOpen(before) && !report.IsOpen(after)
	if hasEnded && before.GetSeverity() == after.GetSeverity() && report.SameCause(before, after) {
		u.New.Grade = u.Old.GetGrade()
	} else {
		u.New.Grade = grade.Of(u.New, st.Rules)
	}

	if isSilenced := u.New.GetManualEnd() != 0 || after.GetDisposition() != nil; !isSilenced {
		addMessages(after, messagesFor(report.Public(u.Old), report.Graded(u.New), st.Snapshot.Range.End)...)
	}

	reopened := !report.IsOpen(before) && report.IsOpen(after)
	after.Restored = before.GetRestored() && !reopened // reopening is reported
	after.Live = before.GetLive() || after.GetLive()

	after.UpdateTime = before.GetUpdateTime()
	if !proto.Equal(before, after) || !proto.Equal(u.Old.GetGrade(), u.New.GetGrade()) {
		after.UpdateTime = timestamppb.New(st.Now)
	}

	if !proto.Equal(u.Old, u.New) {
		st.updates = append(st.updates, u)
	}
}
