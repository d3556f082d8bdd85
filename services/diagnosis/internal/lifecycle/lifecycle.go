// Package lifecycle applies one analysis to the stored incidents of a tenant, for live and for replayed telemetry.
//
// Package alert follows what the detectors report, package group forms incidents from the alerts, and package dispatch
// decides their messages. The diagnosis only describes an incident, so its failure withholds no page. All decisions
// use event time. Only live.go reads the clock.
package lifecycle

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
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
	// minDuration is the age from which an incident opens with an unconfirmed cause. Before that,
	// some senders have not exported their part of the evidence.
	minDuration = 15 * time.Second
	// gradingTime is the age by which a gross slowdown has paged.
	gradingTime = harm.MaxStall + minDuration
)

// Pass is the result of one analysis with its context.
type Pass struct {
	// Snapshot ends at the event time of the pass.
	Snapshot  *evidence.Snapshot
	Detection *rca.Detection
	// Explain is like rca.Detection.Explain, but may fail. The text of its error completes a sentence. It may be nil.
	Explain func(parts []rca.Part, isPageDue bool) (*rca.Finding, error)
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

// step holds the state of one call to Step.
type step struct {
	Pass
	now evidence.Time
	// grouping.Incidents begins with one element for each of Stored.
	grouping      *rca.Grouping
	explainErrors map[*group.Incident]error

	updates []Update
	due     evidence.Time
}

// Step returns the next versions of the incidents of p, which may be unchanged, without their new messages. If it has
// postponed a decision, it also returns the event time at which that is due. It is deterministic.
func Step(p Pass) (updates []Update, due evidence.Time) {
	st := step{Pass: p, now: p.Snapshot.Range.End, explainErrors: map[*group.Incident]error{}}

	var stored []*group.Incident
	for _, old := range p.Stored {
		stored = append(stored, loadGroup(old))
	}

	added := st.advanceAlerts(stored)
	st.grouping = p.Detection.Group(stored, added, st.explain)
	st.linkUndone()

	for n, g := range st.grouping.Incidents {
		if n < len(p.Stored) {
			st.follow(p.Stored[n], g)
		} else {
			st.open(g)
		}
	}

	return st.updates, st.due
}

// advanceAlerts applies the observations to the stored alerts, and returns the new alerts.
func (st *step) advanceAlerts(stored []*group.Incident) (added []*group.Member) {
	var (
		members []*group.Member
		alerts  []*alert.Alert
	)

	hadPaged := map[*group.Member]bool{}

	for _, g := range stored {
		for _, m := range g.Members {
			members = append(members, m)
			alerts = append(alerts, m.Alert)
			hadPaged[m] = m.Pages()
		}
	}

	for _, a := range alert.Step(alerts, observe(st.Snapshot, st.Detection), st.now) {
		added = append(added, &group.Member{Alert: a})
	}

	for _, m := range append(members, added...) {
		m.HasEscalated = m.Pages() && !hadPaged[m]
		m.IsYoung = st.now.Sub(m.Range.Start) < gradingTime
	}

	return added
}

func (st *step) postpone(until evidence.Time) { st.due = min(cmp.Or(st.due, until), until) }

func (st *step) open(g *group.Incident) {
	next := st.describe(g)
	if next == nil {
		return
	}

	i := next.GetIncident()

	isTentative := st.now.Sub(fault(next).Start) < minDuration && i.GetVerdict() != diagnosisv1.Verdict_VERDICT_CONFIRMED
	if st.Provisional && g.IsOpen() && isTentative {
		st.postpone(st.now.Add(eventtime.Step))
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

	st.put(Update{New: next, Diagnosed: true}, g)
}

// follow updates a stored incident from its alerts.
func (st *step) follow(old *diagnosisv1.IncidentRecord, g *group.Incident) {
	if isMerged := len(g.Members) == 0 && !g.IsKept && !g.HasPaged; isMerged {
		st.updates = append(st.updates, Update{Old: old})
		return
	}

	st.retractUnobserved(old, g)

	if young := g.Awaited(); young != nil {
		st.postpone(young.Range.Start.Add(gradingTime))
	}

	u := Update{New: proto.CloneOf(old)}
	hasSeenLaterData := fault(old).End > st.now

	if next := st.describe(g); next != nil && !hasSeenLaterData {
		if reason := history.Outgrows(next, old.GetAtDisposition()); reason != "" && outlasts(next, old) {
			report.VoidDisposition(u.New, reason)
		}

		if n := st.grouping.CauseOf(g); g.HasPaged && n >= 0 {
			setPartOf(u.New, st.Stored[n])
		} else {
			u = st.revise(u.New, next, g.IsOpen(), st.grouping.Findings[g] != nil)
		}
	}

	u.Old = old
	AddUndos(u.New, st.Snapshot.Edits)
	st.put(u, g)
}

// retractUnobserved handles the firing alerts that no detector reports.
func (st *step) retractUnobserved(old *diagnosisv1.IncidentRecord, g *group.Incident) {
	for _, m := range g.Members {
		if m.Observation != nil || !m.IsFiring() || !st.showsRecovery(old, m.Alert) {
			continue
		}

		if m.Retract(st.now, !st.Provisional); m.IsFiring() && g.IsOpen() {
			st.postpone(m.Unobserved.Add(alert.RetractionTime))
		}
	}
}

// setPartOf records that an open incident has the cause of another one, so that no plan acts on its earlier cause.
func setPartOf(record, other *diagnosisv1.IncidentRecord) {
	i := record.GetIncident()
	if !report.IsOpen(i) {
		return
	}

	report.Warn(i, "The harm of this incident is now explained as a part of incident "+other.GetIncident().GetId()+".")

	if !IsPinned(record) {
		i.Verdict = diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	}
}

// applyAlerts sets the state, the end and the severity of an incident.
func (st *step) applyAlerts(record *diagnosisv1.IncidentRecord, g *group.Incident) {
	i := record.GetIncident()

	var end evidence.Time

	var severity diagnosisv1.Severity

	isObserved := false

	for _, m := range g.Deciding() {
		end = max(end, m.Range.End)
		severity = max(severity, severityOf(m))
		isObserved = isObserved || m.Observation != nil && m.Range.End <= st.now
	}

	// The minor alerts that remain after the others have moved do not describe what the incident was.
	if !g.IsOpen() && severity == diagnosisv1.Severity_SEVERITY_INFO && i.GetSeverity() > severity && pagedSeverity(i) > severity {
		severity, end = 0, 0
	}

	i.Severity = cmp.Or(severity, i.GetSeverity())
	report.SetEnd(i, cmp.Or(end, fault(record).End), g.IsOpen())
	report.SetOwnAlerts(record, storedAlerts(g, st.Snapshot))
	i.Live = isObserved && st.isLive(i)

	record.ResolveTime = 0
	if !g.IsOpen() {
		record.ResolveTime = int64(cmp.Or(g.Resolved, st.now))
	}
}

// put completes an update with the alerts and the rules, and adds it.
func (st *step) put(u Update, g *group.Incident) {
	st.applyAlerts(u.New, g)

	before, after := u.Old.GetIncident(), u.New.GetIncident()

	// Later rules do not change the grade of an incident that has ended.
	hasEnded := u.Old != nil && !report.IsOpen(before) && !report.IsOpen(after)
	if hasEnded && before.GetSeverity() == after.GetSeverity() && report.SameCause(before, after) {
		u.New.Grade = u.Old.GetGrade()
	} else {
		u.New.Grade = grade.Of(u.New, st.Rules)
	}

	reopened := !report.IsOpen(before) && report.IsOpen(after)
	after.Restored = before.GetRestored() && !reopened // reopening is reported
	after.Live = before.GetLive() || after.GetLive()

	after.UpdateTime = before.GetUpdateTime()
	if !proto.Equal(before, after) || !proto.Equal(u.Old.GetGrade(), u.New.GetGrade()) {
		after.UpdateTime = timestamppb.New(st.Now)
	}

	// An open incident may have a message that waits.
	if report.IsOpen(after) || !proto.Equal(u.Old, u.New) {
		st.updates = append(st.updates, u)
	}
}

// predecessor returns the replayed incident whose ID a new one takes, or nil.
func (st *step) predecessor(next *diagnosisv1.IncidentRecord) (best *diagnosisv1.IncidentRecord) {
	isAffected := func(service string) bool { return slices.Contains(next.GetIncident().GetServiceIds(), service) }

	for _, old := range st.Replayed {
		mayBeSame := fault(old).Overlaps(fault(next)) && slices.ContainsFunc(old.GetIncident().GetServiceIds(), isAffected)

		if mayBeSame && !st.isTaken(old.GetIncident().GetId()) && (best == nil || shareCause(old, next)) {
			best = old
		}
	}

	return best
}

// isTaken reports whether any incident of the tenant has an ID.
func (st *step) isTaken(id string) bool {
	return slices.Contains(st.IDs, id) || slices.ContainsFunc(st.updates, func(u Update) bool { return u.ID() == id })
}

// linkUndone moves each new incident that follows the undo of a remediation into the incident of that remediation.
func (st *step) linkUndone() {
	for _, added := range st.grouping.Incidents[len(st.Stored):] {
		n := slices.IndexFunc(st.Stored, func(old *diagnosisv1.IncidentRecord) bool { return st.recursIn(old, added) })
		if n < 0 {
			continue
		}

		for _, m := range added.Members {
			m.Link = "the harm has returned after the remediation was undone"
		}

		g := st.grouping.Incidents[n]
		g.Members = append(g.Members, added.Members...)
		added.Members = nil

		if g.IsOpen() {
			g.Resolved = 0
		}
	}

	st.grouping.Explain(st.explain)
}

// recursIn reports whether some alerts are the return of the harm of an incident, after its remediation was undone.
func (st *step) recursIn(old *diagnosisv1.IncidentRecord, added *group.Incident) bool {
	found := st.grouping.Findings[added]

	if found == nil {
		return false
	}

	hasKey := slices.ContainsFunc(loadGroup(old).Members, func(own *group.Member) bool {
		return slices.ContainsFunc(added.Members, func(m *group.Member) bool { return own.Key == m.Key })
	})

	return FollowsUndo(old, report.Diagnosis(st.Snapshot, found.Diagnosis), found.Window.Fault.End, hasKey)
}
