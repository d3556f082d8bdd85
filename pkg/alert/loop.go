package alert

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
)

const (
	// An update follows after youngInterval while an alert is younger than youngTime, and otherwise after oldInterval.
	youngInterval = 10 * time.Second
	oldInterval   = 30 * time.Second
	youngTime     = 5 * time.Minute

	// Harm begins suspectBefore earlier than it shows. Caches refill and queues drain for suspectAfter.
	suspectBefore = 15 * time.Second
	suspectAfter  = 30 * time.Second
	// maxNoticeSuspicion is the time after which the service of a notice is learned again.
	maxNoticeSuspicion = 15 * time.Minute
	// Aftermath is the time after a fault in which the requests that have waited for it end.
	Aftermath = 20 * time.Second

	// namesLifetime is the time for which one identity table is used.
	namesLifetime = 30 * time.Second
	// maxTests limits the pending and firing alerts of a tenant. At that limit, idle pending tests end, and further harm starts a
	// test only if that has made room.
	maxTests = 20_000
)

// Loop holds all state of detection for one tenant. The zero value is ready to use. It can be stored with encoding/gob.
type Loop struct {
	Detector detect.Detector
	// Tests is in the order of their creation.
	Tests   []*test
	History history
	// Cooling has the resolved tests whose windows have not all been judged for learning.
	Cooling []*test
	// Time is the end of the latest window, and Reported that of the latest update.
	Time, Reported int64
	// Links has the declarations of users. The caller may replace them between steps.
	Links []identity.Link

	bySubject map[detect.Subject]*test
	names     *names
	namedAt   int64
}

// Update is the state of the alerts at the end of a window. It shares no memory that the loop changes.
type Update struct {
	Time int64
	// Alerts has all firing alerts, and those that have resolved in this window. It is in the order in which they have fired.
	// Within one window, the alerts with an owner precede those that are only symptoms.
	Alerts []*Alert
	// Graph is set if an alert has fired or has begun to page in this window.
	Graph Graph
	// HasChanged is false if only the counts of the alerts differ from those of the previous update.
	HasChanged bool
}

// Step judges a window, which must end after the previous one. It returns an update if an alert has fired, escalated or
// resolved, and at intervals while any fires. Otherwise it returns nil.
func (l *Loop) Step(w *detect.Window) *Update {
	if !w.IsOutage {
		l.noteGap(w.End)
	}

	l.Time = w.End
	u := &Update{Time: w.End}

	l.makeRoom(u)

	observations := l.Detector.Step(w, l.subjects())
	for i := range observations {
		l.apply(&observations[i], u)
	}

	l.markLongHarm()

	// An outage of all telemetry says nothing about the other alerts.
	for _, t := range l.Tests {
		if !w.IsOutage || t.Seen == w.End {
			l.advance(t, u)
		}
	}

	l.removeEnded(u)
	l.Detector.Learn(l.learningOf)

	return l.report(u)
}

// noteGap keeps the time without any telemetry before a window from counting as a recovery. In a system that seldom sends, such
// a time is ordinary, so a short gap applies only to harm that had no pauses of its own.
func (l *Loop) noteGap(end int64) {
	previous := l.Detector.Latest
	if since(previous, end) <= maxSteadyPause {
		return
	}

	for _, t := range l.Tests {
		wasSteady := t.RecentPause <= maxSteadyPause && since(t.Last, previous) <= maxSteadyPause

		if t.isFiring() && (wasSteady || l.Detector.EndsOutage(end)) {
			t.Resumed = end - eventtime.Step.Milliseconds()
		}
	}
}

func (l *Loop) subjects() []detect.Subject {
	if l.bySubject == nil {
		l.bySubject = map[detect.Subject]*test{}
		for _, t := range l.Tests {
			l.bySubject[t.Subject] = t
		}
	}

	subjects := make([]detect.Subject, 0, len(l.Tests))
	for _, t := range l.Tests {
		subjects = append(subjects, t.Subject)
	}

	return subjects
}

// makeRoom ends the pending tests without recent harm if there are too many tests. They would keep an outage from starting its own.
func (l *Loop) makeRoom(u *Update) {
	if len(l.Tests) < maxTests {
		return
	}

	for _, t := range l.Tests {
		if !t.isFiring() && t.pauseAt(l.Time) > maxSteadyPause {
			l.end(t, u)
		}
	}

	l.removeEnded(u)
}

// apply gives an observation to the test of its subject, which it starts if necessary.
func (l *Loop) apply(o *detect.Observation, u *Update) {
	t := l.bySubject[o.Subject]

	if t != nil && t.isReplacedBy(o, l.Time) {
		l.end(t, u)
		t = nil
	}

	if t == nil {
		if !startsTest(o) || len(l.Tests) >= maxTests {
			return
		}

		t = newTest(o, l.Time)
		l.bySubject[o.Subject] = t
		l.Tests = append(l.Tests, t)
	}

	t.observe(o, l.Time)
}

// markLongHarm sets test.IsLong. The alert of a rare route may have only a part of a long fault.
func (l *Loop) markLongHarm() {
	isLong := map[string]bool{}

	for _, t := range l.Tests {
		if t.isFiring() && since(t.Last, l.Time) <= Aftermath && since(t.Burst, t.Last) > burstTime && t.Pages() {
			for _, id := range t.Parties() {
				isLong[id] = true
			}
		}
	}

	for _, t := range l.Tests {
		if isRecent := since(t.Last, l.Time) <= burstTime; isRecent && t.isFiring() && (isLong[t.OwnerID] || isLong[t.ServiceID]) {
			t.IsLong = true
		}
	}
}

// advance makes the transition of a test, if one is due.
func (l *Loop) advance(t *test, u *Update) {
	switch {
	case t.Resolved != 0:
	case t.isOver(l.Time):
		l.end(t, u)
		l.endRoutes(t, u)
	case t.isFiring():
		t.IsHeld = t.hasEnded(l.Time)
		l.escalate(t, u)
	case t.isDue(l.Time):
		l.fire(t, u)
	}
}

func (l *Loop) fire(t *test, u *Update) {
	t.Fired = l.Time
	t.ID = xxhash.Sum64String(fmt.Sprint(t.Subject, t.Fired))
	t.Blame = l.currentNames().blame(&t.Alert)

	l.alignStart(t)
	l.History.noteReturn(t)
	l.addEarlierPoints(t)
	l.escalate(t, u)
}

// alignStart keeps the alert of a route from starting before the same alert of its whole service. A rare route cannot tell an earlier
// blip from the start of a fault, whereas the other routes have shown the healthy time between them.
func (l *Loop) alignStart(t *test) {
	whole := l.bySubject[t.wholeSubject()]

	if whole != nil && whole.isFiring() && t.Start < whole.Start && whole.Start < t.Last {
		t.Start = whole.Start
		t.Burst = max(t.Burst, t.Start)
	}
}

// addEarlierPoints begins the chart of an alert with the windows before its test.
func (l *Loop) addEarlierPoints(t *test) {
	var earlier []Point

	times, tallies := l.Detector.History(t.Subject)
	for i, at := range times {
		if len(t.Points) > 0 && at < t.Points[0].Time && len(t.Points)+len(earlier) < maxPoints {
			earlier = append(earlier, Point{Time: at, Tally: tallies[i]})
		}
	}

	t.Points = append(earlier, t.Points...)
}

func (l *Loop) escalate(t *test, u *Update) {
	severity := t.grade()

	t.IsDaily = severity > Notice && !t.Pages() && !t.HasSurged() && l.History.isDaily(t)
	if t.IsDaily {
		severity = Notice
	}

	if severity <= t.Severity {
		return
	}

	t.Severity = severity
	t.Suspects = l.currentNames().suspects(&t.Alert)

	u.HasChanged = true
	u.Graph = l.currentNames().graph
}

func (l *Loop) end(t *test, u *Update) {
	t.Resolved = l.Time
	delete(l.bySubject, t.Subject)

	if !t.isFiring() {
		return
	}

	l.History.add(t)
	t.Adopted = t.isAdopted()

	u.HasChanged = true
	u.Alerts = append(u.Alerts, t.clone())
	l.Cooling = append(l.Cooling, t)

	l.spendEvidence(t, u)
}

// endRoutes resolves the alerts of the routes that had a part of the fault of a whole service, whose test has ended. A rare route would
// need many minutes to show its recovery, whereas the other routes have shown it already.
func (l *Loop) endRoutes(whole *test, u *Update) {
	if !whole.isFiring() || whole.Subject != whole.wholeSubject() || !whole.hasClearlyEnded(l.Time) {
		return
	}

	for _, t := range l.Tests {
		if t.isFiring() && t.Resolved == 0 && t.isPartOf(whole) {
			l.end(t, u)
		}
	}
}

// spendEvidence ends the pending tests that the fault of a resolved alert has started. One more error would otherwise fire them.
func (l *Loop) spendEvidence(resolved *test, u *Update) {
	if !resolved.Pages() {
		return
	}

	for _, t := range l.Tests {
		_, isSuspect := slices.BinarySearch(resolved.Suspects, t.Service)
		isOfFault := resolved.Start <= t.Last && t.Last <= resolved.Last+Aftermath.Milliseconds()

		if isSuspect && isOfFault && !t.isFiring() && t.Resolved == 0 {
			l.end(t, u)
		}
	}
}

func (l *Loop) removeEnded(u *Update) {
	l.Tests = slices.DeleteFunc(l.Tests, func(t *test) bool { return t.Resolved != 0 })
	l.Cooling = slices.DeleteFunc(l.Cooling, func(t *test) bool {
		return since(t.Last, u.Time) > suspectAfter+detect.LearningDelay
	})
}

// learningOf returns what the profile may learn from a service at some time, given the alerts that may have disturbed it.
func (l *Loop) learningOf(service string, at int64) detect.Learning {
	learning := detect.LearnAll

	for _, tests := range [][]*test{l.Tests, l.Cooling} {
		for _, t := range tests {
			learning = min(learning, t.learningOf(service, at))
		}
	}

	return learning
}

func (t *test) learningOf(service string, at int64) detect.Learning {
	_, isSuspect := slices.BinarySearch(t.Suspects, service)
	if !isSuspect || since(at, t.Start) >= suspectBefore || since(t.Last, at) >= suspectAfter {
		return detect.LearnAll
	}

	switch age := since(t.Start, at); {
	case age < maxNoticeSuspicion, t.Pages() && age < detect.Day:
		return detect.LearnNothing
	case (t.Pages() || t.IsDaily) && !t.Kind.CanBecomeUsual():
		return detect.LearnNoFailures
	}

	return detect.LearnAll
}

func (l *Loop) currentNames() *names {
	if l.names == nil || since(l.namedAt, l.Time) >= namesLifetime {
		l.names = newNames(&l.Detector.Profile, l.Links)
		l.namedAt = l.Time
	}

	return l.names
}

// report completes an update, or returns nil if none is due.
func (l *Loop) report(u *Update) *Update {
	isDue := u.HasChanged

	for _, t := range l.Tests {
		interval := oldInterval
		if since(t.Fired, l.Time) < youngTime {
			interval = youngInterval
		}

		isDue = isDue || t.isFiring() && since(l.Reported, l.Time) >= interval
	}

	if !isDue {
		return nil
	}

	for _, t := range l.Tests {
		if t.isFiring() {
			u.Alerts = append(u.Alerts, t.clone())
		}
	}

	slices.SortStableFunc(u.Alerts, func(a, b *Alert) int {
		return cmp.Or(cmp.Compare(a.Fired, b.Fired), cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Total.Excess(), a.Total.Excess()))
	})

	l.Reported = l.Time

	return u
}

// rank orders the alerts of one window.
func rank(a *Alert) int {
	switch {
	case !a.Pages():
		return 2
	case a.IsSymptom():
		return 1
	}

	return 0
}
