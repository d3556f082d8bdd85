// Package reconcile decides how the result of an analysis changes the stored incidents.
//
// The latest analysis normally wins, so the outcome does not depend on how the data arrived. The
// exceptions keep a live incident stable, and protect a diagnosis that was based on better evidence.
package reconcile

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// holdTime is how long analyses of live data must contradict an incident before it changes. It
	// spans three analyses.
	holdTime = 9 * time.Second
	// minDuration is the length of symptoms from which a live incident opens with an unconfirmed
	// cause. Before that, some senders have not exported their part of the evidence.
	minDuration = 15 * time.Second
	// establishedAge is the age from which users may have acted on an incident. It is then withdrawn
	// only if the telemetry of its start changes.
	establishedAge = time.Minute
	// abandonedAge is the time without updates after which an incident that is no longer found is
	// resolved even though its services send nothing.
	abandonedAge = 10 * time.Minute
)

// Pass is the result of one analysis with its context.
type Pass struct {
	Snapshot *evidence.Snapshot
	Found    []rca.Incident
	// Stored has the incidents that are open or overlap the snapshot. They are not modified.
	Stored []*diagnosisv1.IncidentRecord
	// Range is the range whose data may have changed. Written is the part that is known to have new
	// telemetry. It is empty if a restart or a reported change caused the pass.
	Range, Written evidence.Range
	// HasFeedback is true if the model has learned from feedback or remediations.
	HasFeedback bool
	// Provisional is true if the data is live, so that a decision can wait for the next pass.
	Provisional bool
	// Truncated is true if the data continues after the snapshot.
	Truncated bool
	// WriteTime is the wall-clock time of the last write to Range, if it is known.
	WriteTime time.Time
	Now       time.Time
}

// Update is a change to one incident. Old is nil for a new incident, and New for a withdrawn one.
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

type reconciler struct {
	Pass
	found    []*diagnosisv1.IncidentRecord
	updates  []Update
	deferred bool
}

// Reconcile returns the updates that follow from p, and whether it deferred any to a later pass.
func Reconcile(p Pass) (updates []Update, deferred bool) {
	r := reconciler{Pass: p}
	for _, f := range p.Found {
		f.Window.Fault.Start = r.onset(f)
		r.found = append(r.found, newRecord(p.Snapshot, f))
	}

	matches, unmatched := r.match(r.found)
	for _, old := range p.Stored {
		switch next := matches[old]; {
		case next != nil:
			r.revise(old, next)
		case r.isFinal(old) && !r.isRefuted(old):
			unmatched = withoutReinterpretations(unmatched, old)
		default:
			r.retire(old, unmatched)
		}
	}

	for _, next := range unmatched {
		r.open(next)
	}
	return r.updates, r.deferred
}

// withoutReinterpretations returns the found incidents that are not just another interpretation of the
// symptoms of old.
func withoutReinterpretations(found []*diagnosisv1.IncidentRecord, old *diagnosisv1.IncidentRecord) []*diagnosisv1.IncidentRecord {
	var distinct []*diagnosisv1.IncidentRecord
	for _, f := range found {
		if !mayBeSame(f, old) || outlasts(f, old) {
			distinct = append(distinct, f)
		}
	}
	return distinct
}

func (r *reconciler) open(next *diagnosisv1.IncidentRecord) {
	i := next.GetIncident()
	isTentative := fault(next).Duration() < minDuration && i.GetVerdict() != diagnosisv1.Verdict_VERDICT_CONFIRMED
	if r.Provisional && report.IsOpen(i) && isTentative {
		r.deferred = true
		return
	}

	for n := uint32(0); r.isTaken(i.GetId()); n++ {
		i.Id = id.New(i.GetStartTime().AsTime(), n)
	}

	next.CreateTime = timestamppb.New(r.Now)
	r.put(Update{New: next, Diagnosed: true})
}

func (r *reconciler) isTaken(id string) bool {
	for _, u := range r.updates {
		if u.ID() == id {
			return true
		}
	}

	for _, stored := range r.Stored {
		if stored.GetIncident().GetId() == id {
			return true
		}
	}
	return false
}

// revise updates an incident that was found again.
func (r *reconciler) revise(old, next *diagnosisv1.IncidentRecord) {
	if reason := history.Outgrows(next, old.GetAtDisposition()); reason != "" && outlasts(next, old) {
		r.reviseUnmarked(old, next, reason)
		return
	}

	before, after := old.GetIncident(), next.GetIncident()
	switch {
	case fault(old).End > r.Snapshot.Range.End, r.Truncated && report.IsOpen(after) && !report.IsOpen(before):
		// The snapshot ends before the incident does.
	case reopensWithoutHarm(old, next):
		r.showRecovery(old, after)
	case r.isFinal(old) && !outlasts(next, old) && !addsChange(after, before):
		r.showRecovery(old, after) // there is no new evidence
	case !r.isRevisable(old):
		r.extend(old, after)
	case contradicts(after, before) && r.hold(old):
	default:
		after.Id = before.GetId()
		after.Anomalies = before.GetAnomalies()
		next.CreateTime = old.GetCreateTime()
		report.KeepUserInput(after, before)
		if !r.isRewritten(old) || r.Provisional || r.isEstablished(old) {
			report.RecordRevisions(after, before) // omitted for the intermediate results of a replay
		}
		r.put(Update{Old: old, New: next, Diagnosed: true})
	}
}

// reopensWithoutHarm reports whether next would reopen a live incident without any harm after its end. Whether
// the same harm counts as ongoing depends on the rest of a snapshot, and each reopening notifies. Two analyses may
// place the end one window apart.
func reopensWithoutHarm(old, next *diagnosisv1.IncidentRecord) bool {
	reopens := !report.IsOpen(old.GetIncident()) && report.IsOpen(next.GetIncident())
	return reopens && old.GetIncident().GetLive() && fault(next).End.Sub(fault(old).End) <= eventtime.Step
}

// reviseUnmarked removes the disposition of an incident and revises it in one update, so that it reopens with
// its present diagnosis.
func (r *reconciler) reviseUnmarked(old, next *diagnosisv1.IncidentRecord, reason string) {
	unmarked := proto.CloneOf(old)
	report.VoidDisposition(unmarked, reason)

	earlier := len(r.updates)
	r.revise(unmarked, next)

	if len(r.updates) == earlier {
		r.put(Update{Old: old, New: unmarked})
	} else {
		r.updates[earlier].Old = old
	}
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

// extend updates the end of an incident and keeps its diagnosis.
func (r *reconciler) extend(old *diagnosisv1.IncidentRecord, found *diagnosisv1.Incident) {
	end := report.Fault(found).End
	if !report.IsOpen(old.GetIncident()) && end <= fault(old).End {
		r.showRecovery(old, found)
		return
	}

	next := proto.CloneOf(old)
	i := next.GetIncident()
	i.Severity = max(i.GetSeverity(), found.GetSeverity())
	i.Adopted = found.GetAdopted()
	report.SetEnd(i, max(end, fault(old).End), report.IsOpen(found))
	if r.coversStart(old) {
		i.Impact = found.GetImpact()
	} else {
		report.ContinueChart(i, found)
		report.ContinueErrors(i, found)
		report.Warn(i, "The causes and the impact describe only the first part of this long incident.")
	}

	next.DisputeTime = nil
	r.put(Update{Old: old, New: next})
}

// showRecovery continues the chart of a resolved incident, and keeps everything else.
func (r *reconciler) showRecovery(old *diagnosisv1.IncidentRecord, found *diagnosisv1.Incident) {
	next := proto.CloneOf(old)
	report.ContinueChart(next.GetIncident(), found)
	r.put(Update{Old: old, New: next})
}

// retire withdraws or resolves an incident that was not found again, if the pass justifies it.
func (r *reconciler) retire(old *diagnosisv1.IncidentRecord, opened []*diagnosisv1.IncidentRecord) {
	if r.Snapshot.Partial || r.Snapshot.Reduced || fault(old).End > r.Snapshot.Range.End {
		return
	}

	replaced := slices.ContainsFunc(opened, func(o *diagnosisv1.IncidentRecord) bool { return mayBeSame(o, old) })
	// Notifications link to a live incident, so it is kept unless another one or late data replaces it.
	tentative := !r.isEstablished(old) && (replaced || !old.GetIncident().GetLive())
	withdraw := false
	isHandled := old.GetIncident().GetAcknowledgement() != nil || len(old.GetIncident().GetNotes()) > 0
	if r.isRevisable(old) && !isHandled {
		withdraw = tentative || r.isRefuted(old) || r.isRewritten(old)
	}

	resolve := report.IsOpen(old.GetIncident()) && r.showsRecovery(old)

	switch {
	case !withdraw && !resolve, !replaced && r.hold(old):
	case withdraw:
		r.updates = append(r.updates, Update{Old: old})
	default:
		next := proto.CloneOf(old)
		next.DisputeTime = nil
		report.SetEnd(next.GetIncident(), fault(old).End, false)
		r.put(Update{Old: old, New: next})
	}
}

// showsRecovery reports whether the snapshot has later data in which the incident would be visible.
func (r *reconciler) showsRecovery(old *diagnosisv1.IncidentRecord) bool {
	i := old.GetIncident()
	since := evidence.Range{Start: max(fault(old).End, r.Snapshot.Range.Start), End: r.Snapshot.Complete}
	abandoned := r.Now.Sub(i.GetUpdateTime().AsTime()) >= abandonedAge

	for n := range r.Snapshot.Series {
		s := &r.Snapshot.Series[n]
		from, to := s.Bounds(since)
		if from < to && (abandoned || slices.Contains(i.GetServiceIds(), s.Entity)) {
			return true
		}
	}
	return false
}

// hold records that the pass contradicts an incident, and reports whether to keep it for now.
func (r *reconciler) hold(old *diagnosisv1.IncidentRecord) bool {
	since := old.GetDisputeTime()
	expired := since != nil && r.Now.Sub(since.AsTime()) >= holdTime
	if !r.Provisional || expired {
		return false
	}

	if since == nil {
		next := proto.CloneOf(old)
		next.DisputeTime = timestamppb.New(r.Now)
		r.put(Update{Old: old, New: next})
	}

	r.deferred = true
	return true
}

// put adds an update unless it changes nothing.
func (r *reconciler) put(u Update) {
	before, after := u.Old.GetIncident(), u.New.GetIncident()
	after.Live = before.GetLive() || r.isLive(after, before)
	reopened := !report.IsOpen(before) && report.IsOpen(after)
	after.Restored = before.GetRestored() && !reopened // reopening is reported
	after.UpdateTime = before.GetUpdateTime()
	if !proto.Equal(before, after) {
		after.UpdateTime = timestamppb.New(r.Now)
	}
	if !proto.Equal(u.Old, u.New) {
		r.updates = append(r.updates, u)
	}
}

// isRevisable reports whether the pass may replace the diagnosis of an incident.
func (r *reconciler) isRevisable(old *diagnosisv1.IncidentRecord) bool {
	isReviewed := old.GetIncident().GetFeedback() != nil || old.GetIncident().GetDisposition() != nil
	pinned := isReviewed || old.GetManualEnd() != 0 || len(old.GetRemediations()) > 0
	return !pinned && r.coversStart(old) && hasSupport(r.Snapshot, old.GetSupport())
}

func (r *reconciler) coversStart(old *diagnosisv1.IncidentRecord) bool {
	return r.Snapshot.Range.Start <= fault(old).Start
}

// isRewritten reports whether data from the start of an incident or from its baseline may have changed.
func (r *reconciler) isRewritten(old *diagnosisv1.IncidentRecord) bool {
	return r.Range.Start <= fault(old).Start
}

func (r *reconciler) isEstablished(old *diagnosisv1.IncidentRecord) bool {
	return r.Now.Sub(old.GetCreateTime().AsTime()) >= establishedAge
}
