package alert

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

// The states of a test:
//
//	            evidence of harm           enough, for long enough           health, for long enough
//	(absent) ──────────────────► pending ─────────────────────────► firing ─────────────────────────► resolved
//	    ▲                           │
//	    └───── no evidence left ────┘
//
// A bad state fires in its first window, and resolves in the first window without it. The alert of a route also resolves with the alert of
// its whole service, if it was a small part of that.

const (
	// windowEvidence is the most that one window adds, in nats, so that one burst is not enough.
	windowEvidence = 3
	// minBadWindows is the number of harmed windows that fire an alert.
	minBadWindows = detect.Threshold / windowEvidence
	// maxWindows limits the windows for which one observation stands, so that one is not enough either.
	maxWindows = minBadWindows - 1
	// deployEvidence replaces detect.Threshold for a notice of failures that begin with a deploy. Such a fault is far more probable
	// in advance, so its test has the usual head start of one half (Lucas and Crosier, Technometrics 24, 1982).
	deployEvidence = detect.Threshold / 2
	// minHarmTime exceeds the four windows that a blip of 15 s touches.
	minHarmTime = 25 * time.Second

	// minQuietTime is the time without harm before an alert resolves. A long alert needs quietShare of its duration, up
	// to maxQuietTime, and quietPauses times its mean pause, so that the alert of a rare route stays open.
	minQuietTime = 45 * time.Second
	maxQuietTime = 15 * time.Minute
	quietShare   = 0.1
	quietPauses  = 6
	// minSparedRequests is the number of requests that a fault would have harmed, from which the recovery of a service speaks for its
	// rare routes. The fault spares that many with a probability of about exp(-detect.Threshold).
	minSparedRequests = detect.Threshold

	// Harm is steady if its pauses are at most maxSteadyPause. A longer time without any telemetry is a gap.
	maxSteadyPause = 15 * time.Second

	// minMessageShare is the share of the log records of an alert from which a message belongs to its fault. It is a guess.
	minMessageShare = 0.1

	// recoveredSlowdown is the factor below which a slowdown has ended. It is halfway to noticeSlowdown.
	recoveredSlowdown = 1.5

	// Harm of up to burstTime is likely to return, so it needs burstQuietTime. If it has returned within returnTime, it
	// needs holdPauses times that pause.
	burstTime      = time.Minute
	burstQuietTime = 2 * time.Minute
	returnTime     = 15 * time.Minute
	holdPauses     = 3

	// maxPendingTime is the time for which evidence is kept while requests succeed, and maxIdleTime without any request.
	maxPendingTime = 30 * time.Minute
	maxIdleTime    = 2 * detect.Day
)

// test is the state of one subject. Its fields are exported for encoding/gob.
type test struct {
	// Alert is complete once Alert.Fired is set.
	Alert
	Evidence [detect.Alternatives]float64
	// BadWindows counts the harmed windows since First, and BurstWindows those since Burst. That is the start of the harm
	// after its last long pause.
	First, Burst             int64
	BadWindows, BurstWindows float64
	// Healthy has the windows after Alert.Last, and Seen is the latest window with an observation.
	Healthy detect.Tally
	Seen    int64
	// Resumed is the end of the latest gap in all telemetry in which the harm may have continued.
	Resumed int64

	// RecentPause is the longest of the last pauses between harmed windows, up to minQuietTime.
	RecentPause time.Duration

	// FollowsDeploy is true if the harm began just after a deploy of its owner. IsProven is true once the evidence has reached
	// detect.Threshold.
	FollowsDeploy, IsProven bool

	// For and PageAfter are those of the latest harmed observation.
	For, PageAfter time.Duration
	// StateSeverity is set for a bad state.
	StateSeverity Severity

	// Pause is the time since the previous alert of the same harm, and Returns the number of such returns in a row.
	Pause   time.Duration
	Returns int
	// IsLong is true if its latest harm, or other harm of the same service and owner at that time, was more than a burst.
	IsLong bool
	// Suspects lists the senders that are not learned while the alert fires, sorted.
	Suspects []string
}

// startsTest reports whether an observation is evidence of harm.
func startsTest(o *detect.Observation) bool {
	return o.State != nil || o.IsBad && slices.Max(o.Evidence[:]) > 0
}

func newTest(o *detect.Observation, now int64) *test {
	start := now - eventtime.Step.Milliseconds()
	if o.Kind == detect.Silence || o.Kind == detect.StoppedWork {
		start = now - int64(max(1, o.Windows))*eventtime.Step.Milliseconds()
	}

	return &test{Alert: Alert{Subject: o.Subject, Start: start, Last: start}, First: start, Burst: start, FollowsDeploy: o.FollowsDeploy}
}

func (t *test) isFiring() bool { return t.Fired != 0 }

// pauseAt returns the time for which the harm has been absent.
func (t *test) pauseAt(now int64) time.Duration { return since(max(t.Last, t.Resumed), now) }

// observe adds the observation of the window that ends at a time.
func (t *test) observe(o *detect.Observation, now int64) {
	if o.IsIndirect && !t.isFiring() {
		return
	}

	t.Seen = now

	if o.State != nil {
		t.Start = min(t.Start, o.State.Since)
		t.StateSeverity = severityNamed(o.State.Severity)
		t.addHarm(o, now)

		return
	}

	windows := min(max(1, o.Windows), maxWindows)
	if o.Waited > 0 && !t.isFiring() {
		windows = minBadWindows
		t.Start = min(t.Start, now-o.Waited.Milliseconds())
		t.Burst = t.Start
	}

	for i, evidence := range o.Evidence {
		t.Evidence[i] = min(max(0, t.Evidence[i]+min(evidence, windows*windowEvidence)), detect.Threshold)
	}

	if o.Requests > 0 {
		t.addPoint(now, o.Tally)
	}

	// Once an alert fires, a bad window counts only while the evidence is still there. So ordinary errors do not keep it open.
	if !o.IsBad || t.isFiring() && (t.strength() < detect.Threshold/2 || t.isStrayLog(o, now)) {
		t.Healthy.Add(o.Tally, 1)
		return
	}

	if t.pauseAt(now) > minQuietTime && windows == 1 {
		t.startBurst(now)
	}

	t.BadWindows += windows
	t.BurstWindows += windows
	t.RecentPause = max(min(t.pauseAt(now), minQuietTime), seconds(recentKept*t.RecentPause.Seconds()))
	t.IsProven = t.IsProven || t.strength() >= detect.Threshold && t.BadWindows >= minBadWindows
	t.addHarm(o, now)
}

// isStrayLog reports whether the log records of an alert have stopped, and an observation has only other messages. One alert covers
// all rare messages of a service, which is not learned meanwhile, so its ordinary rare messages would keep the alert open.
func (t *test) isStrayLog(o *detect.Observation, now int64) bool {
	if t.Kind != detect.NewErrorLog || t.pauseAt(now) <= Aftermath {
		return false
	}

	var total, same float64

	for _, p := range t.Parts {
		total += p.Count

		if slices.ContainsFunc(o.Examples, func(e detect.Example) bool { return e.Template == p.Template && e.Status == p.Status }) {
			same += p.Count
		}
	}

	return same < minMessageShare*total
}

func (t *test) strength() float64 { return slices.Max(t.Evidence[:]) }

// startBurst notes harm after a long pause. In a pending test, the earlier harm was by chance, unless harmed requests are rare.
func (t *test) startBurst(now int64) {
	t.Burst = now - eventtime.Step.Milliseconds()
	t.BurstWindows = 0
	t.IsLong = false

	isRare := t.Healthy.Requests < t.Total.Harmed*quietPauses || t.BadWindows > 1 && since(t.Last, now) < quietPauses*t.meanPause()
	if !t.isFiring() && !isRare {
		t.Start = t.Burst
		t.Total = detect.Tally{}
		t.Healthy = detect.Tally{}
		t.Parts = nil
	}
}

// meanPause returns the mean time between the harmed windows.
func (t *test) meanPause() time.Duration {
	return seconds(since(t.First, t.Last).Seconds() / t.BadWindows)
}

func (t *test) addHarm(o *detect.Observation, now int64) {
	t.Healthy.Add(o.Tally, 1)
	t.Total.Add(t.Healthy, 1)

	recent := t.Healthy
	recent.Add(t.Recent, math.Pow(recentKept, max(1, min(t.Healthy.Requests, float64(since(t.Last, now)/eventtime.Step)))))
	t.Recent = recent

	t.Healthy = detect.Tally{}
	t.Last = now
	t.For = o.For
	t.PageAfter = o.PageAfter
	t.Statement = cmp.Or(o.Statement, t.Statement)
	t.addExamples(o.Examples)

	if o.Metric != "" {
		t.Interval = time.Duration(o.Windows) * eventtime.Step
	}

	if o.Time != 0 {
		t.Lag = since(o.Time, now)
	}
}

// isDue reports whether a pending test fires in the window that ends at a time.
func (t *test) isDue(now int64) bool {
	if t.Last != now || t.StateSeverity != 0 {
		return t.Last == now
	}

	hasEvidence := t.strength() >= detect.Threshold && t.BadWindows >= minBadWindows

	if t.FollowsDeploy && (t.Kind == detect.Failed || t.Kind == detect.Degraded) {
		hasEvidence = t.strength() >= deployEvidence && t.BadWindows >= minBadWindows-1
	}

	return hasEvidence && t.Duration() >= max(minHarmTime, t.For) && t.isHarm()
}

// isOver reports whether a test ends in the window that ends at a time.
func (t *test) isOver(now int64) bool {
	quiet := t.pauseAt(now)

	switch {
	case t.StateSeverity != 0:
		return quiet > 0
	case t.isFiring():
		wait := max(t.quietTime(), t.holdTime())
		return t.hasEnded(now) && quiet > wait || quiet > max(maxQuietTime, 2*wait)
	case t.Seen > t.Last:
		return t.strength() == 0 || quiet > maxPendingTime
	}

	return quiet > maxIdleTime
}

// hasEnded reports whether the requests since the last harm show that it has ended. Without requests, nothing does.
func (t *test) hasEnded(now int64) bool {
	return t.pauseAt(now) > t.quietTime() && t.Seen > t.Last && !t.mayBeSpared() && !t.isStillSlow()
}

// isAdopted reports whether a test that ends does so without a recovery.
func (t *test) isAdopted() bool {
	if t.Duration() < detect.Day-time.Minute {
		return false
	}

	// The profile forgets an operation that has been absent for long, and then no longer tests it.
	if t.Kind == detect.Silence || t.Kind == detect.StoppedWork {
		return t.Duration() >= detect.Retention-time.Minute
	}

	// The profile has changed meanwhile, so only the durations show whether the requests are still slow.
	if t.Kind == detect.Slow && t.Healthy.Mean() > (t.Total.Mean()+t.Total.UsualMean())/2 {
		return true
	}

	return t.Kind.CanBecomeUsual() && t.StateSeverity == 0 && t.Healthy.Share() >= t.Total.Share()/2
}

// hasClearlyEnded is like hasEnded, but also needs many requests that the fault would have harmed.
func (t *test) hasClearlyEnded(now int64) bool {
	spared := t.Total.Share()*t.Healthy.Requests - t.Healthy.Harmed
	return t.hasEnded(now) && !t.IsSymptom() && spared >= minSparedRequests
}

// wholeSubject returns the subject of the same harm in all routes of the service, or in all of its calls to the same peer.
func (t *test) wholeSubject() detect.Subject {
	all := detect.Operation{Class: t.Class, Service: t.Service, Peer: t.Peer, Metric: t.Metric}
	return detect.Subject{Operation: all, Harm: t.Harm}
}

// isPartOf reports whether the harm of a route was the smaller part of the harm of its whole service, and has not outlasted it.
func (t *test) isPartOf(whole *test) bool {
	isWithin := since(t.Start, whole.Start) <= Aftermath && t.Last <= whole.Last
	return t.wholeSubject() == whole.Subject && isWithin && 2*t.Total.Harmed < whole.Total.Harmed && !t.isStillSlow()
}

// mayBeSpared reports whether the requests since the last harm are so few that a fault of the same share could have spared them.
func (t *test) mayBeSpared() bool {
	share := t.Total.Share()
	return !t.IsSymptom() && share < criticalShare && t.Healthy.Requests > 0 && share*t.Healthy.Requests < quietPauses
}

// isStillSlow reports whether the requests since a slowdown that has paged are still clearly slower than usual. A saturated queue
// drains by chance, but its latency stays high.
func (t *test) isStillSlow() bool {
	return t.Kind == detect.Slow && t.Pages() && t.Healthy.Slowdown() >= recoveredSlowdown
}

// quietTime returns the time without harm after which the harm of a firing alert has ended.
func (t *test) quietTime() time.Duration {
	burst := since(t.Burst, t.Last)

	quiet := max(minQuietTime, min(seconds(quietShare*burst.Seconds()), maxQuietTime))
	quiet = max(quiet, holdPauses*t.RecentPause)

	// The pauses before a long and unbroken fault say nothing about its end.
	if isUnbroken := t.IsLong && 2*t.BurstWindows >= float64(burst/eventtime.Step) && burst > burstTime; !isUnbroken {
		quiet = max(quiet, quietPauses*t.meanPause())
	}

	if !t.Pages() || t.IsSymptom() {
		return quiet
	}

	// A mild slowdown is near the limit of its test, so it comes and goes.
	if t.Variant == detect.Delayed && t.Recent.Slowdown() < 2*noticeSlowdown {
		quiet = max(quiet, lastingTime)
	}

	if !t.IsLong && t.Returns > 0 || t.Returns > 1 {
		quiet = max(quiet, holdPauses*t.Pause)
	}

	return quiet
}

// holdTime returns the time without harm for which an alert keeps firing, so that a second burst does not page again.
func (t *test) holdTime() time.Duration {
	if t.IsLong || !t.Pages() || t.IsSymptom() {
		return 0
	}

	return burstQuietTime
}

// isReplacedBy reports whether a firing alert only waits for its harm to return, and an observation has another error.
func (t *test) isReplacedBy(o *detect.Observation, now int64) bool {
	if !t.isFiring() || !startsTest(o) || len(o.Examples) == 0 || since(t.Last, now) <= burstQuietTime || t.Seen == t.Last {
		return false
	}

	return !slices.ContainsFunc(o.Examples, func(e detect.Example) bool {
		return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.Template == e.Template })
	})
}

func since(from, to int64) time.Duration { return time.Duration(to-from) * time.Millisecond }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
