package detect

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// An alert needs minInfo harmed requests beyond the usual ones. A page needs manyHarmed, or fewHarmed if the harm is
// gross, or minInfo if it is new and outlasts a burst. With fewer than manyHarmed, it is at most a warning,
// unless the first page expects that many within imminent.
const minInfo, fewHarmed, manyHarmed = 4.5, 7.5, 20

// imminent is the time within which an escalation would only repeat the first page. It is that which a test needs to fire,
// so a critical page has at least half of manyHarmed.
const imminent = 20 * time.Second

const (
	// lasting is the time after which harm to lastingShare of the requests is a page, whatever is ordinary.
	lasting, lastingShare = 5 * time.Minute, 0.05
	// After persistent, harm to mildShare of the requests is a warning.
	persistent = 15 * time.Minute
	// nearlyAll is the share of requests from which work no longer succeeds.
	nearlyAll = 0.9
	// minChronic is how long an operation must have failed from its start. A starting system fails for a while.
	minChronic = 2 * time.Minute

	// A slowdown is a warning from warningSlowdown, if its factor less one, times its length, reaches slowdownBudget.
	warningSlowdown, slowdownBudget = 2, 3 * time.Minute
	// minWarningDelay, in seconds, is the delay that users perceive. A gross slowdown does not need it.
	minWarningDelay = 0.1

	// Traffic must be below its expectation by warningShortfall for minShortfall. Without any request, the
	// telemetry may be lost instead.
	warningShortfall, maxShortfall, minShortfall = 0.6, 0.98, 30 * time.Minute

	// A page exceeds the ordinary excursions of its subject by these factors, in requests and in slowdown.
	ordinaryCountFactor, ordinarySlowdownFactor = 2, 1.25
	// A slowdown is ordinary up to ordinaryDrifts standard deviations of the level of its operations.
	ordinaryDrifts = 3
	// notableDrifts replaces it for an alert that does not page, if many requests lie far out in the tail.
	notableDrifts = 2
	// maxOrdinary is the time after which a run is no excursion, however small it is.
	maxOrdinary = time.Hour

	// Each subject keeps maxExcursions for excursionLifetime. A tenant keeps those of maxSubjects.
	maxExcursions, excursionLifetime, maxSubjects = 16, 15 * day, 20_000
	day                                           = 24 * time.Hour
)

// Excursion is a run that has ended.
type Excursion struct {
	Range evidence.Range
	// Size is the factor of a slowdown, and otherwise the number of harmed requests beyond the usual ones.
	Size  float64
	Paged bool
}

// grade returns the severity of a firing test. ok is false while its harm is too small or ordinary for an alert.
func (st *step) grade(s Subject, t *Test) (severity harm.Severity, ok bool) {
	switch {
	case s.Kind == harm.Missing:
		shortfall := t.Total.Harmed / t.Total.Requests
		return harm.Warning, t.Range.Duration() >= minShortfall && t.Share >= warningShortfall && shortfall <= maxShortfall
	case t.Total.excess() < minInfo:
		return harm.Info, false
	case st.isChronic(s):
		return harm.Info, t.Range.Duration() >= minChronic && t.Background == 0 && !st.isBackground(s, t)
	case s.Kind == harm.Slow:
		severity, ok = st.gradeSlowdown(s, t)
		if ok && s.Level == Gross {
			severity = max(severity, st.gradeAbandoned(s, t))
		}
	default:
		severity, ok = st.gradeCount(s, t)
	}

	if severity > harm.Info && st.isBackground(s, t) {
		severity = harm.Info
	}
	return severity, ok
}

// isBackground reports whether most of the harm of a test is in calls for which no user waits. A metric does not tell
// which calls belong to a request, so only the caller's own requests show that.
func (st *step) isBackground(s Subject, t *Test) bool {
	m := st.Meter.Metrics[s.Metric]

	switch {
	case m == nil:
		return 2*t.Background > t.Total.Harmed
	case !m.Client, !st.Meter.Measures(m.Entity, s.Kind, st.End):
		return false
	}
	return s.Kind != harm.Failed || !st.failsCaller(m.Entity, t)
}

// failsCaller reports whether the requests of an entity began to fail with the calls of a test, and at least half as often.
func (st *step) failsCaller(caller string, calls *Test) bool {
	for s, t := range st.Tests {
		isOfCaller := s.Metric != "" && s.Owner == caller && s.Kind == harm.Failed && s.isPooled()
		beganTogether := t.Range.Start.Sub(calls.Range.Start).Abs() <= baseline.Smoothing

		if isOfCaller && beganTogether && 2*t.Total.excess() >= calls.Total.excess() {
			return true
		}
	}
	return false
}

// isChronic reports whether a test compares an operation that has always failed with a working one. The mild test
// compares it with its profile, and so finds that its remaining successes stop.
func (st *step) isChronic(s Subject) bool {
	if s.Kind != harm.Failed || s.Level != Gross {
		return false
	}

	p := st.referenceOf(s.Operation)
	return p != nil && isChronic(p) && len(st.routesOf(s)) == 0
}

func (st *step) gradeCount(s Subject, t *Test) (severity harm.Severity, ok bool) {
	harmed, length := t.Total.excess(), t.Range.Duration()
	share := max(harmed/t.Total.Requests, t.Recent.excess()/t.Recent.Requests)
	t.Size = harmed

	if share < lastingShare && st.isDaily(s, t.excursion()) {
		return harm.Info, false
	}

	ordinary := st.ordinary(s, length)
	isLasting := length >= lasting && share >= lastingShare && harmed >= manyHarmed

	needed := minPage(share >= harm.CriticalShare)
	if isNewError := t.History.Harmed == 0 && share >= lastingShare; isNewError && length > maxBurst {
		needed = minInfo
	}

	if !isLasting && harmed < max(needed, ordinaryCountFactor*ordinary) {
		return harm.Info, harmed > ordinary || length >= maxOrdinary
	}

	severity = harm.CountSeverity(s.Kind, share, length)
	if length >= persistent && share >= mildShare {
		severity = max(severity, harm.Warning)
	}

	// A fallback hides a failed call from users, unless the request stops early or the call never succeeds anymore.
	isHidden := 2*t.Total.Skipped < t.Total.Harmed && (share < nearlyAll || length < lasting)

	switch {
	case s.Kind == harm.Degraded && isHidden:
		severity = harm.Info
	case !st.hasMany(s, harmed, length):
		severity = min(severity, harm.Warning)
	}
	return severity, true
}

// hasMany reports whether a run has enough harmed requests for a critical alert. Until its subject has paged, those that
// are imminent at the same rate count too.
func (st *step) hasMany(s Subject, harmed float64, length time.Duration) bool {
	hasPaged := slices.ContainsFunc(st.Alerts, func(a *Alert) bool { return a.concerns(s) && st.openBefore[a.ID] > harm.Info })
	if !hasPaged {
		harmed += harmed * imminent.Seconds() / max(length, imminent).Seconds()
	}
	return harmed >= manyHarmed
}

// gradeAbandoned grades the abandoned requests of a slowdown as failures.
func (st *step) gradeAbandoned(s Subject, t *Test) harm.Severity {
	// The usually slow requests may always be abandoned.
	failed := t.Total.Abandoned - t.Total.Expected
	share := max(failed/t.Total.Requests, (t.Recent.Abandoned-t.Recent.Expected)/t.Recent.Requests)

	switch {
	case failed < minPage(share >= harm.CriticalShare):
		return harm.Info
	case !st.hasMany(s, failed, t.Range.Duration()):
		return harm.Warning
	}
	return harm.CountSeverity(harm.Failed, share, t.Range.Duration())
}

func minPage(isGross bool) (harmed float64) {
	if isGross {
		return fewHarmed
	}
	return manyHarmed
}

func (st *step) gradeSlowdown(s Subject, t *Test) (severity harm.Severity, ok bool) {
	recent, length := &t.Recent, t.Range.Duration()
	factor := t.confirmedSlowdown(s.Level)
	drift := recent.drift()
	t.Size = t.Total.slowdown(s.Level)

	isGross := factor >= baseline.GrossFactor
	isWarmUp := !isGross && st.isWarmUp(s, t)

	// The durations of a metric are estimates, so its exact sum must confirm the delay.
	isNegligible := s.Metric != "" && recent.AddedSeconds < baseline.LatencyIncrease*recent.Requests

	if factor < baseline.LatencyFactor || isNegligible || isWarmUp || st.isDaily(s, t.excursion()) {
		return harm.Info, false
	}

	ordinary := max(st.ordinary(s, length), math.Exp(ordinaryDrifts*drift))
	exceedsOrdinary := factor >= max(warningSlowdown*math.Exp(drift), ordinarySlowdownFactor*ordinary) && t.Total.excess() >= minPage(isGross)
	isPerceived := isGross || recent.AddedSeconds >= minWarningDelay*recent.Requests
	hasAccumulated := length >= harm.MaxStall && (factor-1)*length.Seconds() >= slowdownBudget.Seconds()

	if !exceedsOrdinary || !isPerceived || !hasAccumulated {
		if s.Level == Gross {
			ordinary = max(st.ordinary(s, length), math.Exp(notableDrifts*drift))
		}

		// The delay in the owner must be unusual by itself.
		isUnusual := min(factor, 1+recent.AddedSeconds/recent.UsualSeconds) > ordinary

		return harm.Info, isUnusual || st.isRegression(s, t, t.Range.Start) || length >= maxOrdinary
	}

	isSevere := t.Share >= harm.CriticalShare && recent.AddedSeconds >= harm.NoticeableDelay.Seconds()*recent.Harmed
	if isSevere && length >= lasting && t.Total.excess() >= manyHarmed {
		return harm.Critical, true
	}
	return harm.Warning, true
}

// drift returns the standard deviation by which the level of the requests ordinarily varies, with the sampling error
// of the run. Both are large for an operation that serves cheap and expensive features under one name. They do not
// apply if the added time comes from calls that are grossly slower, because no mix of features has that effect.
func (t *Tally) drift() float64 {
	hasGrossCalls := t.CallSeconds > 0 && t.AddedCallSeconds >= (baseline.GrossFactor-1)*t.CallSeconds
	if hasGrossCalls && 2*t.AddedCallSeconds >= t.AddedSeconds {
		return 0
	}

	return math.Hypot(t.Drift, math.Sqrt(t.Variance)) / t.Requests
}

// confirmedSlowdown returns the recent slowdown that remains without the peak. One outlier can raise the mean of a
// point of a metric, and then all its requests seem slow.
func (t *Test) confirmedSlowdown(level Level) float64 {
	rest := t.Recent
	rest.add(t.Peak, -1)

	if rest.Requests <= 0 || rest.Variance < 0 {
		return 1
	}
	return min(t.Recent.slowdown(level), rest.slowdown(level))
}

// slowdown returns a low estimate of the factor by which the requests are slower. The geometric mean shows
// that all requests are slower, and ignores outliers. The mean shows that some are far slower.
func (t *Tally) slowdown(level Level) float64 {
	if level == Mild {
		return math.Exp((t.Shift - math.Sqrt(t.Variance)) / t.Requests)
	}

	certainty := 1 - 1/math.Sqrt(max(1, t.Harmed))
	return 1 + certainty*t.AddedSeconds/max(t.UsualSeconds, math.SmallestNonzeroFloat32)
}

// ordinary returns the largest size that a run of a given length has had without a page. A brief stall does not
// excuse a lasting slowdown, and a few errors per hour do not excuse as many at once.
func (s *State) ordinary(subject Subject, length time.Duration) (size float64) {
	for _, e := range s.Excursions[subject] {
		switch {
		case e.Paged:
		case subject.Kind != harm.Slow:
			size = max(size, e.Size*min(1, length.Seconds()/e.Range.Duration().Seconds()))
		case length <= 2*e.Range.Duration():
			size = max(size, e.Size)
		}
	}
	return size
}

// isDaily reports whether earlier days had an excursion like a run at the same time, as a scheduled job has.
func (s *State) isDaily(subject Subject, run Excursion) bool {
	earlier := s.Excursions[subject]

	// A slowdown near the threshold of a gross test has several runs there, but one in the mild test.
	if subject.Kind == harm.Slow && subject.Level == Gross {
		earlier = slices.Concat(earlier, s.Excursions[subject.of(subject.Operation, Mild)])
	}

	days := map[time.Duration]bool{}

	for _, e := range earlier {
		if lag := run.Range.Start.Sub(e.Range.Start).Round(day); lag > 0 && run.repeats(e, lag) {
			days[lag] = true
		}
	}
	return len(days) >= baseline.MinRepetitions
}

// repeats reports whether e is like an excursion that was lag earlier, or like a later part of a short one.
func (e Excursion) repeats(earlier Excursion, lag time.Duration) bool {
	delay := e.Range.Start.Sub(earlier.Range.Start) - lag
	length, usualLength := e.Range.Duration(), earlier.Range.Duration()

	isWhole := delay.Abs() <= baseline.Jitter && length <= usualLength+baseline.Jitter
	isPart := usualLength <= maxOrdinary && 0 < delay && delay < usualLength && delay+length <= usualLength+baseline.Jitter

	return (isWhole || isPart) && e.Size <= 2*earlier.Size
}

// addExcursion records the run of a test that has ended. If there are too many, the smallest is forgotten.
func (s *State) addExcursion(subject Subject, t *Test) {
	earlier := s.Excursions[subject]
	if t.Size == 0 || earlier == nil && len(s.Excursions) >= maxSubjects {
		return
	}

	s.Excursions[subject] = withExcursion(earlier, t.excursion())
}

func (t *Test) excursion() Excursion {
	return Excursion{Range: t.Range, Size: t.Size, Paged: t.Severity > harm.Info}
}

func withExcursion(all []Excursion, e Excursion) []Excursion {
	all = append(all, e)
	slices.SortStableFunc(all, func(a, b Excursion) int { return cmp.Compare(b.Size, a.Size) })

	return all[:min(len(all), maxExcursions)]
}

func (s *State) expireExcursions(now evidence.Time) {
	isExpired := func(e Excursion) bool { return now.Sub(e.Range.End) > excursionLifetime }

	for subject, all := range s.Excursions {
		if s.Excursions[subject] = slices.DeleteFunc(all, isExpired); len(s.Excursions[subject]) == 0 {
			delete(s.Excursions, subject)
		}
	}

	s.Pauses = slices.DeleteFunc(s.Pauses, isExpired)
}

// suspects returns the entities whose changes can cause the harm of a subject. A metric does not show which part of
// the harm arises in a dependency.
func (s *State) suspects(subject Subject) []string {
	if subject.Metric == "" {
		return []string{subject.Owner}
	}
	return s.Meter.Reached(subject.Owner, s.Time)
}

// isEdited reports whether the code or the configuration of a suspect was changed in r.
func (s *State) isEdited(subject Subject, r evidence.Range) bool {
	for _, c := range s.Changes {
		if c.Kind.IsEdit() && r.Contains(c.Time) && slices.Contains(s.suspects(subject), c.Entity) {
			return true
		}
	}
	return false
}

// isRegression reports whether a slowdown began with an edit of its owner. For a dependency without spans, an edit of
// its client counts too, because that may have changed the queries.
func (s *State) isRegression(subject Subject, t *Test, onset evidence.Time) bool {
	rollout := aroundOnset(onset, baseline.MaxRollout, t.Step)
	if s.isEdited(subject, rollout) {
		return true
	}

	p := s.Profiles[t.Operation]
	if p == nil || subject.Metric != "" {
		return false
	}

	return slices.ContainsFunc(p.Usual.Charges, func(c profile.Charge) bool {
		return c.Owner == subject.Owner && c.Part == evidence.PartDependency && s.isEdited(Subject{Owner: c.Client}, rollout)
	})
}

// aroundOnset returns the time in which a change can have caused harm whose first window has a start and a step.
func aroundOnset(start evidence.Time, lead, step time.Duration) evidence.Range {
	return evidence.Range{Start: start.Add(-lead), End: start.Add(baseline.Propagation + imprecision(step))}
}

// isWarmUp reports whether the run of t can be the warm-up of a process, wherever it began in its first window.
func (s *State) isWarmUp(subject Subject, t *Test) bool {
	entities := append(s.suspects(subject), subject.Operation.Service)
	end := t.Range.End.Add(-imprecision(t.Step))

	for delay := time.Duration(0); delay <= imprecision(t.Step); delay += baseline.Resolution {
		if baseline.IsWarmUp(evidence.Range{Start: t.Range.Start.Add(delay), End: end}, s.Changes, entities, baseline.WarmUp) {
			return true
		}
	}
	return false
}
