package detect

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Status is the state of an alert. This file has all transitions:
//
//	(pending) → Firing    a test fires, and its harm is more than ordinary
//	Firing    → Holding   its last test ends on evidence of health
//	Firing    → Holding   harm that came in bursts has become continuous, and another alert replaces it
//	Holding   → Resolved  a milder form of the harm is ruled out and, if the harm is likely to return, it is overdue
//	Holding   → Firing    the harm returns
//	Resolved  → Firing    the same harm returns soon, without a change of its owner and unless a user resolved it
//	Firing    → Resolved  a lasting level that pages nobody is adopted as usual
type Status int

// The states. An alert is open unless it is Resolved.
const (
	Firing Status = iota
	Holding
	Resolved
)

const (
	// The same harm continues its alert after a pause of up to maxPause. A burst lasts at most maxBurst.
	maxBurst, maxPause = time.Minute, 15 * time.Minute
	// Harm that has returned keeps its alert open for heldPauses times its longest pause, because a burst can go
	// unnoticed, and at least for minHold.
	heldPauses, minHold = 3, time.Minute
	// Harm that has returned to an open alert is continuous once it has lasted continuousFactor times as long as any
	// earlier period, and at least for minContinuous. The periods of a crash loop double, up to 5 minutes.
	continuousFactor, minContinuous = 3, 5 * time.Minute
	// A mild regression stays open for regressionHold, because the ordinary drift can hide it for that long. It
	// stays open twice as long while there is new evidence of it.
	regressionHold = 2 * time.Hour
	// A first burst that has paged stays open for burstHold, in case it is the first of many.
	burstHold = 2 * time.Minute
	// Failures that have paged may only have become rarer. At lastingShare, recoveryRequests include one of them in 99%
	// of cases. Their alert waits for that many, but at most for maxRecovery.
	recoveryRequests, maxRecovery = 90, 3 * time.Minute
	// maxIdle is the time after which a test ends whose requests have stopped while others continue.
	maxIdle = 30 * time.Minute
	// A level is adopted after it has lasted as long as the earlier history, within these limits.
	minAdoption, maxAdoption = time.Hour, 24 * time.Hour
	// resolvedLifetime is how long a resolved alert is kept, so that its incident can still be explained.
	resolvedLifetime = 5 * time.Hour
	// maxResolved is the number of alerts beyond which resolved ones are forgotten sooner.
	maxResolved = 500
)

// Alert is one kind of harm for which one owner is responsible, from its onset to its end.
type Alert struct {
	ID     int64
	Owner  string
	Kind   harm.Kind
	Status Status
	// Metric and Step are set if the harm is in a request metric, as in Subject and Test.
	Metric string
	Step   time.Duration
	// Range ends with the last harm.
	Range evidence.Range
	// Opened is the end of the window that raised the alert. Closed is the end of the window that last resolved it.
	Opened, Closed evidence.Time
	// Severity is the highest so far.
	Severity harm.Severity
	// Members has the harmed operations. It is empty for harm.Missing.
	Members []Member
	// Metered has the operations of request metrics that began to fail with an alert of the ledger.
	Metered []profile.Operation
	// Requests and Harmed are the expected and the missing requests of harm.Missing.
	Requests, Harmed float64

	// Chronic is true if the operations have failed for as long as they are known.
	Chronic bool
	// Traced is true if a request metric has raised the alert for failures that the spans of its owner do not show.
	Traced bool
	// IsRegression is true for a slowdown that began with an edit of its owner.
	IsRegression bool
	// Adopted is true if the alert ended because its level became the usual one.
	Adopted bool

	// IsRepetition is true if an earlier alert had the same harm shortly before.
	IsRepetition bool
	// Pause is the longest time after which the harm has returned, and Burst the start of its latest period.
	Pause time.Duration
	Burst evidence.Time
	// Dips has the last two times at which a slowdown has returned after a window with normal requests, oldest first.
	Dips [2]evidence.Time
	// LongestPeriod is the length of the longest period of harm before the latest one.
	LongestPeriod time.Duration
	// ReportedShare is the highest share of harmed requests in the periods of which users were notified.
	ReportedShare float64
	// Unreported is true if the latest period has neither opened nor escalated the alert.
	Unreported bool
	// Replaced is the time from which the harm belongs to a later alert, or 0.
	Replaced evidence.Time

	// Later has the requests of the members since the end of Range, if the alert has paged for failures.
	Later Tally

	Shape Shape
	// Recovered is the last harm before the requests of the whole owner were healthy again, or 0.
	Recovered evidence.Time
}

// subject returns the key of the pooled gross test, which looks for severe harm across all operations of the
// alert's owner.
func (a *Alert) subject() Subject { return Subject{Owner: a.Owner, Kind: a.Kind, Metric: a.Metric} }

// concerns reports whether a has the harm of a subject.
func (a *Alert) concerns(s Subject) bool {
	return a.Owner == s.Owner && a.Kind == s.Kind && a.Metric == s.Metric
}

// Member is an operation that an alert covers.
type Member struct {
	profile.Operation
	Since evidence.Time
	// Severity is the highest that its own tests have reached, and Until the end of the harm that they have found.
	Severity harm.Severity
	Until    evidence.Time
	// Before is the summary of its profile when it became a member, or zero. It is immutable.
	Before profile.Profile
}

// Shape tells different faults of one owner apart.
type Shape struct {
	Part evidence.Part
	// TimesOut is true if failed requests wait for the owner far longer than requests usually take.
	TimesOut bool
}

func shapeOf(s Subject, t *Test) Shape {
	waits := t.Total.AddedSeconds > max(baseline.GrossFactor*t.Total.UsualSeconds, t.Total.Harmed*harm.NoticeableDelay.Seconds())
	return Shape{Part: t.Part, TimesOut: s.Kind == harm.Failed && waits}
}

// updateAlerts applies the transitions that follow from the firing tests.
func (st *step) updateAlerts(firing []Subject) {
	for _, s := range firing {
		if t := st.Tests[s]; st.hasBecomeContinuous(s, t) {
			st.replace(st.alert(t.Alert))
		}
	}

	for _, s := range firing {
		if t := st.Tests[s]; t.Range.End == st.End {
			st.addHarm(s, t)
		}
	}

	isFiring := map[int64]bool{}

	// The pooled tests decide about rare operations, so all tests are examined before any ends.
	var ended []Subject
	for _, s := range firing {
		if t := st.Tests[s]; st.hasEnded(s, t) {
			ended = append(ended, s)
		} else {
			isFiring[t.Alert] = true
		}
	}

	for _, s := range ended {
		st.endTest(s)
	}

	for _, a := range st.Alerts {
		if a.Status == Firing && !isFiring[a.ID] {
			a.Status = Holding
		}

		st.countLaterRequests(a)

		switch {
		case a.Status == Holding && !st.mayContinue(a) && !st.mayReturn(a):
			a.Status = Resolved
			a.Closed = st.End

			st.dropPendingTests(a)
		case a.Status == Firing && st.isNewLevel(a):
			st.adopt(a)
		case a.Status == Firing:
			st.addMembers(a)
		}
	}
}

// dropPendingTests removes the tests that have measured only the harm of a resolved alert. Any later fault would fire
// them, and then appear to continue that harm.
func (st *step) dropPendingTests(a *Alert) {
	for s, t := range st.Tests {
		if a.concerns(s) && !t.Firing && t.Range.End <= a.Range.End {
			delete(st.Tests, s)
		}
	}
}

// hasBecomeContinuous reports whether the gross harm of a test has lasted far longer than the earlier bursts of its
// alert. Users have been notified only of those.
func (st *step) hasBecomeContinuous(s Subject, t *Test) bool {
	if s.Level != Gross || t.Severity == harm.Info || t.Range.End != st.End {
		return false
	}

	a := st.alert(t.Alert)
	if a == nil || !a.Unreported {
		return false
	}

	// A test that has fired throughout a pause does not measure the latest period.
	isLatestPeriod := t.Range.Start >= a.Burst

	// Much milder harm is what remains after a partial recovery.
	isAsSevere := 2*t.Total.Harmed >= a.ReportedShare*t.Total.Requests

	return isLatestPeriod && isAsSevere && t.Range.Duration() > max(continuousFactor*a.LongestPeriod, minContinuous)
}

// replace leaves all further harm of an alert to a later one.
func (st *step) replace(a *Alert) {
	a.Status = Holding
	a.Replaced = st.End

	for _, t := range st.Tests {
		if t.Alert == a.ID {
			t.Alert = 0
		}
	}
}

// addHarm passes the harm of the current window from a firing test to its alert.
func (st *step) addHarm(s Subject, t *Test) {
	severity, ok := st.grade(s, t)

	a := st.alert(t.Alert)
	if a == nil {
		if !ok && !st.prolongsAlert(s, t) || st.isScan(s, t) {
			return
		}

		a = st.alertFor(s, t, severity)
		if a == nil {
			return
		}

		a.Status = Firing
		t.Alert = a.ID
	}

	// A test stays firing between bursts that are too brief to show health. A lack of requests is no pause.
	if pause := st.End.Sub(a.Range.End); pause > minHold+imprecision(t.Step) && t.WasSpared && a.Range.End > t.Range.Start {
		a.resume(pause, st.End.Add(-baseline.Resolution-imprecision(t.Step)))
	}

	if hasDipped := t.WasSpared && st.End.Sub(a.Range.End) > baseline.Resolution+imprecision(t.Step); hasDipped && s.Kind == harm.Slow {
		a.Dips = [2]evidence.Time{a.Dips[1], st.End}
	}

	if severity > a.Severity {
		a.Unreported = false
	}

	if !a.Unreported {
		a.ReportedShare = max(a.ReportedShare, t.Total.Harmed/t.Total.Requests)
	}

	t.Severity = max(t.Severity, severity)
	a.Severity = max(a.Severity, severity)
	a.Range.End = st.End

	if s.Kind == harm.Missing {
		a.Requests = requestsPerVisit * t.Total.Requests
		a.Harmed = requestsPerVisit * t.Total.Harmed
	}

	if s.Kind != harm.Missing && (!s.isPooled() || len(a.Members) == 0) {
		m := st.addMember(a, t.Operation, t.Range.Start)
		if !s.isPooled() {
			m.Severity = max(m.Severity, severity)
			m.Until = st.End
		}
	}
}

// prolongsAlert reports whether a test has found the next burst of an open alert. That burst may be too small to
// raise an alert itself.
func (st *step) prolongsAlert(s Subject, t *Test) bool {
	if s.Level != Gross || s.Kind == harm.Slow || st.isChronic(s) {
		return false
	}

	return slices.ContainsFunc(st.Alerts, func(a *Alert) bool {
		return a.Status == Holding && a.concerns(s) && !a.Chronic && st.recurs(s, t, a)
	})
}

// alertFor returns the alert that a test joins, reopens or raises. It returns nil while that depends on late spans,
// or on the severity that the harm reaches.
func (st *step) alertFor(s Subject, t *Test, severity harm.Severity) *Alert {
	isChronic := st.isChronic(s)

	var firing, ended []*Alert

	for _, a := range slices.Backward(st.Alerts) {
		switch {
		case !a.concerns(s), a.Chronic != isChronic, a.Adopted:
		case a.Status == Firing:
			firing = append(firing, a)
		default:
			ended = append(ended, a)
		}
	}

	// A firing alert comes first, so that the tests of one burst do not reopen several alerts.
	if len(firing) > 0 {
		nearest := st.nearest(firing, s, t)
		if !st.isNews(s, t, nearest) {
			return nearest
		}

		for _, a := range firing {
			a.Members = slices.DeleteFunc(a.Members, func(m Member) bool { return m.Operation == s.Operation })
		}
	}

	for _, a := range ended {
		if !st.recurs(s, t, a) {
			continue
		}

		// Reopening pages again, which a minor slowdown must not do. Every slowdown begins as one.
		isTooMinor := s.Kind == harm.Slow && severity == harm.Info && a.Severity > harm.Info && a.Status == Resolved

		switch {
		case !isTooMinor:
			start := st.returnOf(t, a)
			a.resume(start.Sub(a.Range.End), start)

			return a
		case t.Range.Duration() <= baseline.MaxSpread:
			return nil
		}
	}

	if st.awaitsSpans(s, t) {
		return nil
	}

	for _, a := range ended {
		if a.Status == Holding && a.Replaced == 0 && st.followsEdit(s, t, a) {
			st.replace(a)
		}
	}

	st.LastAlertID++
	a := &Alert{
		ID: st.LastAlertID, Owner: s.Owner, Kind: s.Kind, Metric: s.Metric, Step: t.Step, Range: t.Range, Opened: st.End,
		Chronic: isChronic, Burst: t.Range.Start, Shape: shapeOf(s, t),
	}
	a.Range.Start = st.onset(s, t)
	a.IsRepetition = slices.ContainsFunc(ended, func(earlier *Alert) bool { return st.resembles(s, t, earlier) })
	a.Traced = s.Kind != harm.Slow && slices.ContainsFunc(st.byMetric[s.Metric], (*observation).isTraced)
	a.IsRegression = s.Kind == harm.Slow && st.isRegression(s, t, a.Range.Start)

	st.Alerts = append(st.Alerts, a)
	return a
}

// resume records that the harm of a has returned after a pause.
func (a *Alert) resume(pause time.Duration, start evidence.Time) {
	a.Pause = max(a.Pause, min(pause, maxPause))
	a.LongestPeriod = max(a.LongestPeriod, a.Range.End.Sub(a.Burst))
	a.Unreported = pause > 0 && a.Status != Resolved
	a.Burst = start
}

// isBurst reports whether the latest period of harm was brief.
func (a *Alert) isBurst() bool { return a.Range.End.Sub(a.Burst) <= maxBurst+2*imprecision(a.Step) }

// onset returns the start of the alert that a test raises. A gross test knows it best. It includes the harm to
// other operations that has not fired yet.
func (st *step) onset(s Subject, t *Test) evidence.Time {
	if st.isChronic(s) {
		return st.Profiles[s.Operation].Since.Add(-baseline.Resolution)
	}

	start := t.Range.Start
	if pooled := st.Tests[s.of(profile.Operation{}, Gross)]; pooled != nil && pooled.Alert == 0 && pooled.Evidence >= harmEvidence/2 {
		start = pooled.Range.Start
	}

	// Harm that an earlier alert has covered does not count again.
	for _, a := range st.Alerts {
		if a.concerns(s) && a.Status != Firing {
			start = max(start, min(a.Range.End, st.End.Add(-baseline.Resolution-imprecision(t.Step))))
		}
	}
	return start
}

// hasEnded reports whether there is evidence that the harm of a firing test is over. A lack of requests is none,
// unless the owner works for others or the requests have stopped for good.
func (st *step) hasEnded(s Subject, t *Test) bool {
	if t.isHealthy() || t.Alert == 0 && t.Range.Duration() > 2*maxOrdinary {
		return true
	}

	hasStopped := t.hasStopped(st.End)
	if hasStopped && (t.Idle >= maxIdle || t.Alert != 0 && st.rejectsOnlyAddedRequests(s, t)) {
		return true
	}

	// A rare operation would keep the alert of a whole owner open long after the others have recovered.
	a := st.alert(t.Alert)
	return a != nil && a.Recovered >= t.Range.End && (t.Health > 0 || hasStopped)
}

func (st *step) endTest(s Subject) {
	t := st.Tests[s]
	delete(st.Tests, s)

	if a := st.alert(t.Alert); a != nil && s.isPooled() {
		a.Recovered = max(a.Recovered, t.Range.End)
	}

	if st.isChronic(s) && t.isHealthy() {
		*st.Profiles[s.Operation] = profile.Profile{Seen: st.End}
		return
	}

	st.addExcursion(s, t)
}

// hasPagedForFailures reports whether a is open, and users rely on it for the end of some failures.
func (a *Alert) hasPagedForFailures() bool {
	return a.Kind == harm.Failed && a.Severity > harm.Info && a.Status != Resolved && a.Replaced == 0
}

func (st *step) countLaterRequests(a *Alert) {
	if a.Range.End == st.End {
		a.Later = Tally{}
		return
	}

	if !a.hasPagedForFailures() {
		return
	}

	for _, m := range a.Members {
		a.Later.add(st.judge(a.subject().of(m.Operation, Gross)).Tally, 1)
	}
}

// mayContinue reports whether failures whose tests have ended may continue at a lower share. A few healthy requests
// end the test of an outage, and the mild test then needs minutes to find the rest.
func (st *step) mayContinue(a *Alert) bool {
	if !a.hasPagedForFailures() {
		return false
	}

	pause := st.End.Sub(a.Range.End)
	lacksRequests := a.Later.Requests < recoveryRequests && pause < maxRecovery
	hasFailedSince := a.Later.excess() > mildShare/2*a.Later.Requests

	return lacksRequests || hasFailedSince && (pause < maxPause || st.harmsMember(a, Mild))
}

// isHolding reports whether an alert with the harm of a subject waits for more of it.
func (s *State) isHolding(subject Subject) bool {
	return slices.ContainsFunc(s.Alerts, func(a *Alert) bool { return a.Status == Holding && a.concerns(subject) })
}

// mayReturn reports whether harm that has ended may return. Its alert then stays open, so that it does not notify
// anyone each time. An edit since the last harm may be the fix.
func (st *step) mayReturn(a *Alert) bool {
	// Users would otherwise be told of a recovery while the harm continues.
	if a.Replaced != 0 {
		return st.End.Sub(a.Replaced) < minHold || st.hasOpenSuccessor(a)
	}

	var hold time.Duration

	fix := evidence.Range{Start: a.Range.End.Add(-minHold), End: st.End}

	switch {
	case a.IsRegression && a.Severity == harm.Info:
		hold = regressionHold
		fix.Start = max(a.Range.End.Add(-baseline.MaxRollout), a.Opened)

		if st.harmsMember(a, Mild) {
			hold = 2 * regressionHold
		}
	case a.Pause > 0:
		hold = max(heldPauses*a.Pause, minHold)

		// Health after an edit is evidence of a fix only once the next burst is overdue.
		fix.End = st.End.Add(-a.Pause - minHold)
	case a.Severity > harm.Info && a.isBurst():
		hold = burstHold
	}

	// The queue of a saturated server drains by chance.
	if fluctuates := a.Dips[0] != 0 && a.Range.End.Sub(a.Dips[0]) <= maxPause; fluctuates && a.Severity > harm.Info {
		hold = max(hold, baseline.Recurrence)
	}

	return st.End.Sub(a.Range.End) < hold && !st.isEdited(a.subject(), fix)
}

// hasOpenSuccessor reports whether an alert that has replaced a is open.
func (s *State) hasOpenSuccessor(a *Alert) bool {
	return slices.ContainsFunc(s.Alerts, func(later *Alert) bool {
		return later.ID > a.ID && later.Status != Resolved && later.Opened >= a.Replaced && later.concerns(a.subject())
	})
}

// isNewLevel reports whether an alert has lasted so long that its level is the usual one. Failures never are, and
// neither is harm that has paged, until a user resolves it.
func (st *step) isNewLevel(a *Alert) bool {
	observed := time.Duration(st.Windows) * baseline.Resolution
	if metric := st.Services[a.Metric]; a.Metric != "" && metric != nil {
		observed = st.End.Sub(metric.Since)
	}

	history := observed - a.Range.Duration()
	if a.Kind == harm.Failed || a.Range.End.Sub(a.Opened) < min(max(history, minAdoption), maxAdoption) {
		return false
	}
	return a.Severity == harm.Info || a.Kind == harm.Rejected || st.isDismissed(a)
}

// adopt resolves an alert, and lets its operations learn their profiles again.
func (st *step) adopt(a *Alert) {
	a.Status = Resolved
	a.Closed = st.End
	a.Adopted = true

	for s, t := range st.Tests {
		if t.Alert == a.ID {
			delete(st.Tests, s)
		}
	}

	for _, m := range a.Members {
		if p := st.Profiles[m.Operation]; p != nil {
			*p = profile.Profile{Seen: st.End}
		}
	}
}

func (st *step) isDismissed(a *Alert) bool {
	period := evidence.Range{Start: a.Range.Start, End: st.End}

	return incident.WasDismissed(st.Dismissed, period, baseline.Propagation+imprecision(a.Step), a.Owner)
}

// alert returns the alert with an ID, or nil.
func (s *State) alert(id int64) *Alert {
	for _, a := range slices.Backward(s.Alerts) {
		if a.ID == id {
			return a
		}
	}
	return nil
}

func (s *State) expireAlerts() {
	excess := len(s.Alerts) - maxResolved

	s.Alerts = slices.DeleteFunc(s.Alerts, func(a *Alert) bool {
		if a.Status != Resolved {
			return false
		}

		excess--
		return excess >= 0 || s.Time.Sub(a.Range.End) > resolvedLifetime
	})
}
