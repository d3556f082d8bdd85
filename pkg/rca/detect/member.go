package detect

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// This file decides which alert the harm to an operation belongs to. The transitions of an alert are in alert.go.

// nearest returns the first of some alerts that already has the operation of a test or, failing that, its namespace.
// Otherwise it returns the first.
func (st *step) nearest(alerts []*Alert, s Subject, t *Test) *Alert {
	op := cmp.Or(s.Operation, t.Operation)
	own := st.alertOf(s, op)

	at := slices.IndexFunc(alerts, func(a *Alert) bool { return a.ID == own })
	if at < 0 {
		at = slices.IndexFunc(alerts, func(a *Alert) bool { return a.coversNamespace(op) })
	}

	return alerts[max(0, at)]
}

// alertOf returns the ID of the alert that the tests of an operation have raised or joined for the harm of a subject, or 0.
func (s *State) alertOf(subject Subject, op profile.Operation) int64 {
	for _, level := range []Level{Gross, Mild} {
		own := subject.of(op, level)
		if t := s.Tests[own]; t != nil && t.Alert != 0 && !own.isPooled() {
			return t.Alert
		}
	}
	return 0
}

// awaitsSpans reports whether the harm of a test may turn out to be that of an earlier alert. A service is charged as a
// dependency until its spans arrive.
func (st *step) awaitsSpans(s Subject, t *Test) bool {
	if t.Part != evidence.PartDependency || st.Age >= harm.ExportDelay {
		return false
	}

	for _, a := range st.Alerts {
		revised := *t
		revised.Part = a.Shape.Part

		if a.concerns(s) && a.Status != Firing && a.Shape.Part != t.Part && st.recurs(s, &revised, a) {
			return true
		}
	}
	return false
}

// returnOf returns the time at which the harm of a test began after that of an alert. A test that has been pending
// since before the pause knows only that the current window has harm.
func (st *step) returnOf(t *Test, a *Alert) evidence.Time {
	if t.Range.Start > a.Range.End {
		return t.Range.Start
	}
	return max(a.Range.End, st.End.Add(-baseline.Resolution-imprecision(t.Step)))
}

// isNews reports whether an operation has begun to fail that was still working after an alert had begun. In another
// namespace, any harm is news unless it began with the alert.
func (st *step) isNews(s Subject, t *Test, a *Alert) bool {
	p := st.Profiles[s.Operation]
	if a.Chronic || p == nil {
		return false
	}

	if !a.coversNamespace(s.Operation) {
		return !st.beganWith(t, a)
	}

	if s.Kind == harm.Failed && a.hasRecovered(s.Operation, p, t.Range.Start) {
		return true
	}

	// One slowdown reaches the operations of an application at different times.
	if s.Kind != harm.Failed || s.Level != Gross || !p.WasNormalAfter(a.Burst.Add(baseline.Propagation+imprecision(a.Step))) {
		return false
	}

	for _, m := range a.Members {
		if m.Operation == s.Operation && m.Since < t.Range.Start.Add(-baseline.Propagation) {
			return false
		}
	}
	return true
}

// hasRecovered reports whether a member that has paged was working for a lasting time before an onset, while the harm
// to other members continued. That harm may be tolerated for days, and must not hide the next outage.
func (a *Alert) hasRecovered(op profile.Operation, p *profile.Profile, onset evidence.Time) bool {
	for _, m := range a.Members {
		if m.Operation == op && m.Severity > harm.Info && onset.Sub(m.Until) >= lasting {
			return p.WasNormalAfter(max(m.Until, a.Burst).Add(baseline.Propagation + imprecision(a.Step)))
		}
	}
	return false
}

// beganWith reports whether the harm of a test may have begun with the latest period of an alert, or with other gross
// harm in its namespaces. The onset is less precise for an operation with few requests.
func (st *step) beganWith(t *Test, a *Alert) bool {
	const missedRequests = 5

	distance := time.Duration(float64(t.Range.Duration()) / max(1, t.Total.Requests))
	tolerance := max(baseline.Propagation+imprecision(a.Step), missedRequests*distance)

	isNear := func(onset evidence.Time) bool { return t.Range.Start.Sub(onset).Abs() <= tolerance }

	for s, other := range st.Tests {
		isGross := a.concerns(s) && s.Level == Gross && !s.isPooled() && other.Evidence >= harmEvidence/2
		if isGross && a.coversNamespace(s.Operation) && isNear(other.Range.Start) {
			return true
		}
	}
	return isNear(a.Burst)
}

// recurs reports whether the harm of a test is that of an alert which is no longer firing.
func (st *step) recurs(s Subject, t *Test, a *Alert) bool {
	if a.Replaced != 0 {
		return false
	}

	// The test has measured the harm of the alert too.
	pause := t.Range.Start.Sub(a.Range.End)
	if pause <= 0 {
		return !st.isDismissed(a) || st.returnOf(t, a) == a.Range.End
	}

	// Messages that waited briefly, as in a rebalance, are not the first burst of a later fault.
	wasBriefBacklog := a.Kind == harm.Unfinished && a.Severity == harm.Info

	// Two lasting faults may be unrelated, and an alert that stayed open after them would hide the next.
	mayBeUnrelated := !a.isBurst() && !a.IsRepetition
	if a.Status != Holding && pause > baseline.Recurrence && (wasBriefBacklog || mayBeUnrelated) {
		return false
	}

	return st.resembles(s, t, a)
}

// resembles reports whether a test has found harm like the harm of an alert, soon after its end.
func (st *step) resembles(s Subject, t *Test, a *Alert) bool {
	pause := t.Range.Start.Sub(a.Range.End)

	isSoon := a.Status == Holding || pause <= maxPause
	isSameOperation := s.isPooled() && a.coversNamespace(t.Operation) || a.Covers(s.Operation) || st.harmsMember(a, Gross)

	// A fault can change its shape, as when a process hangs and then exits. Only a recovery separates it from the next.
	hasNotRecovered := a.hasPagedForFailures() && pause <= minHold
	isSameShape := hasNotRecovered || a.Shape == shapeOf(s, t)

	return isSoon && isSameOperation && isSameShape && !st.followsEdit(s, t, a) && !st.isDismissed(a)
}

// followsEdit reports whether the harm of a test may have a new cause, because there was an edit in the pause since the
// harm of an alert. An edit with which that harm ended was an attempt to fix it, unless the harm returns at once.
func (st *step) followsEdit(s Subject, t *Test, a *Alert) bool {
	pause := t.Range.Start.Sub(a.Range.End)
	sinceFix := pause - baseline.Propagation - imprecision(a.Step)
	lead := max(sinceFix, min(pause, baseline.Propagation))

	return st.isEdited(s, aroundOnset(t.Range.Start, lead, t.Step))
}

// harmsMember reports whether an operation of an alert has evidence of the same harm again.
func (st *step) harmsMember(a *Alert, level Level) bool {
	return slices.ContainsFunc(a.Members, func(m Member) bool {
		return st.Tests[a.subject().of(m.Operation, level)] != nil
	})
}

// addMembers adds the operations that contribute to a pooled test of an alert, but have not fired themselves.
func (st *step) addMembers(a *Alert) {
	if a.Range.End != st.End || a.Chronic {
		return
	}

	for _, level := range []Level{Gross, Mild} {
		pooled := st.Tests[a.subject().of(profile.Operation{}, level)]
		if pooled == nil || pooled.Alert != a.ID {
			continue
		}

		// One failure among the ordinary ones of an operation does not make it a part of a lasting alert.
		minEvidence := windowEvidence + returnEvidence
		if a.isBurst() || len(a.Members) == 0 {
			minEvidence = 0
		}

		// The members decide about the namespace, so they must not change while the map is read.
		var joining []Subject

		for s, t := range st.Tests {
			isOwn := a.concerns(s) && s.Level == level && !s.isPooled() && t.Alert == 0
			contributes := isOwn && t.Evidence > minEvidence && t.Range.End > a.Range.Start

			if !contributes || st.alertOf(s, s.Operation) != 0 || st.isChronic(s) || st.isScan(s, t) || st.mayBecomeNews(s, a) {
				continue
			}

			if a.coversNamespace(s.Operation) || st.beganWith(t, a) {
				joining = append(joining, s)
			}
		}

		slices.SortFunc(joining, compareSubjects)

		for _, s := range joining {
			st.addMember(a, s.Operation, st.Tests[s].Range.Start)
		}
	}
}

// mayBecomeNews reports whether an operation has just begun to fail, and would get its own alert if its test fired.
// If it joined a lasting alert meanwhile, the incident of that alert would keep it, and nobody would be paged.
func (st *step) mayBecomeNews(s Subject, a *Alert) bool {
	gross := s.of(s.Operation, Gross)
	t := st.Tests[gross]

	isPending := t != nil && st.End.Sub(t.Range.Start) <= maxBurst
	return isPending && !a.isBurst() && len(a.Members) > 0 && st.isNews(gross, t, a)
}

// addMember returns the member of a for an operation, and adds it if necessary.
func (st *step) addMember(a *Alert, op profile.Operation, since evidence.Time) *Member {
	i, found := slices.BinarySearchFunc(a.Members, op, func(m Member, op profile.Operation) int { return compareOperations(m.Operation, op) })
	if !found {
		a.Members = slices.Insert(a.Members, i, st.newMember(a, op, since))
	}
	return &a.Members[i]
}

// SeverityOf returns the severity of the harm to one operation of a. Other members may have raised that of a.
func (a *Alert) SeverityOf(h harm.Harm) harm.Severity {
	op := profile.OperationOf(h.Entry)

	for _, m := range a.Members {
		if m.Operation != op {
			continue
		}

		// Later harm may still turn out to be news with an alert of its own, so only its own tests grade it.
		beganLater := m.Since.Sub(a.Range.Start) > baseline.Propagation+imprecision(a.Step)
		if m.Severity > harm.Info || beganLater {
			return m.Severity
		}
	}

	// The operation has only contributed to a pooled test.
	if h.IsCounted() && h.Harmed < minInfo {
		return harm.Info
	}
	return min(a.Severity, h.Severity())
}

// Covers reports whether an operation is a member of a.
func (a *Alert) Covers(op profile.Operation) bool {
	return slices.ContainsFunc(a.Members, func(m Member) bool { return m.Operation == op })
}

// coversNamespace reports whether an operation may be in the namespace of a member of a, or a has no members.
func (a *Alert) coversNamespace(op profile.Operation) bool {
	return len(a.Members) == 0 || slices.ContainsFunc(a.Members, func(m Member) bool { return incident.MayShareNamespace(m.Service, op.Service) })
}
