package alert

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/summary"
)

// The limits of the severities. They are policy, not measurements.
const (
	// Failures are a warning from warningShare, or from lowShare once there are manyRequests.
	warningShare = 0.02
	lowShare     = 0.01
	manyRequests = 20
	// An operation that usually has usualFailureShare needs fewRequests.
	usualFailureShare = 0.002
	fewRequests       = 7.5
	// Failures are critical from criticalShare, or from lastingShare after lastingTime.
	criticalShare = 0.25
	lastingShare  = 0.05
	lastingTime   = 5 * time.Minute
	// surgeFactor is the multiple of its earlier share from which harm is another outage.
	surgeFactor = 2
	// imminentTime is the time whose requests count for a first page, so that an escalation does not follow at once.
	imminentTime = 20 * time.Second
	// nearlyAll is the share of calls from which they no longer work, whatever their request reports.
	nearlyAll = 0.9
	// criticalDelaySeconds is the delay of a request that is as bad as a failure.
	criticalDelaySeconds = 1

	// A delay of all requests is an alert from the factor noticeSlowdown, and a warning from warningSlowdown if it also adds
	// perceivedSeconds.
	noticeSlowdown   = 2
	warningSlowdown  = 2.5
	perceivedSeconds = 0.1
	// grossSlowdown is the factor from which fewRequests are a warning, however short they are. A dropped index caused 6.
	grossSlowdown = 5
	// The factor less one, times the duration, must reach noticeBudget for an alert, and slowdownBudget for a warning.
	noticeBudget   = time.Minute
	slowdownBudget = 3 * time.Minute

	// burstDurations is the multiple of their usual duration for which requests must be slow before that pages. Requests that overlap
	// wait in the same queue, so one burst delays all of them. A real image service had two such bursts in three weeks.
	burstDurations = 10

	// ordinaryDrifts is the number of standard deviations of its level up to which an operation is not slow. Real latency has
	// a heavy tail.
	ordinaryDrifts = 3.5

	// shortfallDeviations is the number of standard deviations by which successful requests must be missing.
	shortfallDeviations = 1.5
)

// isHarm reports whether a test with enough evidence has found something that matters.
func (t *test) isHarm() bool {
	switch {
	case t.Kind == detect.Rejected:
		return t.replacesSuccesses()
	case t.Kind == detect.Slow && t.Variant == detect.Delayed:
		// A new version is slow while its caches fill.
		if t.FollowsDeploy {
			return t.hasSpent(slowdownBudget)
		}

		return t.hasSpent(noticeBudget)
	}

	return true
}

// hasSpent reports whether a delay of all requests has exceeded a budget.
func (t *test) hasSpent(budget time.Duration) bool {
	factor := t.Total.Slowdown()
	return factor >= noticeSlowdown && (factor-1)*t.Duration().Seconds() >= budget.Seconds()
}

// replacesSuccesses reports whether rejected requests would have succeeded before. Those of a scanner, or with wrong
// passwords, come in addition to the usual ones.
func (t *test) replacesSuccesses() bool {
	usual := t.Total.UsualRequests
	shortfall := usual - (t.Total.Requests - t.Total.Harmed)

	return shortfall >= min(t.Total.Excess(), usual)/2 && shortfall >= shortfallDeviations*math.Sqrt(usual)
}

// grade returns the severity of the harm so far.
func (t *test) grade() Severity {
	if t.StateSeverity != 0 {
		return t.StateSeverity
	}

	// Only its head start has fired the alert.
	if !t.IsProven {
		return Notice
	}

	share := max(t.Total.Share(), t.Recent.Share())

	switch t.Kind {
	case detect.Degraded:
		return warningIf(t.Recent.Share() >= nearlyAll)
	case detect.FailingWork:
		return warningIf(t.Recent.Share() >= nearlyAll || t.isBackground() && share >= criticalShare)
	case detect.Slow:
		return t.gradeSlowdown(share)
	case detect.Unfinished:
		return max(Warning, criticalIf(share >= criticalShare && t.hasLasted()))
	default:
	}

	switch {
	case t.Duration() < t.PageAfter:
		return Notice
	case t.Kind == detect.Silence && t.For == 0, t.Kind == detect.Failed, !t.IsSymptom():
		return t.gradeFailures(share)
	}

	return Warning
}

func (t *test) gradeFailures(share float64) Severity {
	harmed := t.Total.Excess()

	imminent := harmed
	if !t.Pages() {
		imminent += harmed * imminentTime.Seconds() / max(t.Duration(), imminentTime).Seconds()
	}

	if share >= criticalShare && imminent >= manyRequests || share >= lastingShare && t.hasLasted() {
		return Critical
	}

	// The usual failures of an operation come in bursts.
	if isUsual := t.Total.Expected >= usualFailureShare*t.Total.Requests; isUsual && harmed < fewRequests {
		return Notice
	}

	return warningIf(share >= warningShare || t.Total.Share() >= lowShare && harmed >= manyRequests)
}

func (t *test) gradeSlowdown(share float64) Severity {
	mayBeBurst := t.Duration().Seconds()*t.Total.Timed < burstDurations*t.Total.UsualSeconds
	if mayBeBurst {
		return Notice
	}

	if t.Variant == detect.Delayed {
		return warningIf(t.delaysUsers())
	}

	isSevere := share >= criticalShare && t.Recent.AddedSeconds >= criticalDelaySeconds*t.Recent.Harmed

	return max(Warning, criticalIf(isSevere && t.hasLasted()))
}

// delaysUsers reports whether a delay of all requests is more than a notice.
func (t *test) delaysUsers() bool {
	factor := t.Recent.Slowdown()
	ordinary := math.Exp(ordinaryDrifts * t.Recent.Drift / t.Recent.Timed)

	if factor < max(warningSlowdown, ordinary) || !t.hasSpent(slowdownBudget) {
		return false
	}
	if factor >= max(grossSlowdown, ordinary*noticeSlowdown) {
		return t.Total.Excess() >= fewRequests
	}

	isPerceived := t.Recent.Seconds-t.Recent.UsualSeconds >= perceivedSeconds*t.Recent.Timed

	return isPerceived && t.Total.Excess() >= manyRequests
}

func (t *test) hasLasted() bool {
	return t.Duration() >= lastingTime && t.Total.Excess() >= manyRequests
}

// isBackground reports whether no caller waits for most of the harmed work.
func (t *test) isBackground() bool {
	return len(t.Parts) > 0 && t.Parts[0].Flags&summary.Background != 0
}

func warningIf(condition bool) Severity {
	if condition {
		return Warning
	}

	return Notice
}

func criticalIf(condition bool) Severity {
	if condition {
		return Critical
	}

	return Notice
}

// severityNamed converts detect.State.Severity.
func severityNamed(name string) Severity {
	switch name {
	case "critical":
		return Critical
	case "warning":
		return Warning
	}

	return Notice
}
