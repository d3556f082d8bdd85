package detect

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// An alert needs minInfo harmed requests beyond the usual ones. A page needs manyHarmed, or fewHarmed if the harm is
// gross, or minInfo if it is new and outlasts a burst. With fewer than manyHarmed, it is at most a warning.
const minInfo, fewHarmed, manyHarmed = 4.5, 7.5, 20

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
		return harm.Info, t.Range.Duration() >= minChronic && t.Background == 0
	case s.Kind == harm.Slow:
		severity, ok = st.gradeSlowdown(s, t)
	default:
		severity, ok = st.gradeCount(s, t)
	}

	if isBackground := 2*t.Background > t.Total.Harmed; isBackground {
		severity = harm.Info
	}
	return severity, ok
}

func (st *step) isChronic(s Subject) bool {
	p := st.Profiles[s.Operation]
	return s.Kind == harm.Failed && p != nil && isChronic(p)
}

func (st *step) gradeCount(s Subject, t *Test) (severity harm.Severity, ok bool) {
	harmed, length := t.Total.excess(), t.Range.Duration()
	share := max(harmed/t.Total.Requests, t.Recent.excess()/t.Recent.Requests)
	t.Size = harmed

	if share < lastingShare && st.isDaily(s, t) {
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
	case harmed < manyHarmed:
		severity = min(severity, harm.Warning)
	}
	return severity, true
}

func minPage(isGross bool) (harmed float64) {
	if isGross {
		return fewHarmed
	}
	return manyHarmed
}

func (st *step) gradeSlowdown(s Subject, t *Test) (severity harm.Severity, ok bool) {
	recent, length := &t.Recent, t.Range.Duration()
	factor := recent.slowdown(s.Level)
	drift := recent.Drift / recent.Requests
	t.Size = t.Total.slowdown(s.Level)

	isGross := factor >= baseline.GrossFactor
	isWarmUp := !isGross && baseline.IsWarmUp(t.Range, st.State.Changes, []string{s.Owner, s.Operation.Service}, baseline.WarmUp)

	if factor < baseline.LatencyFactor || isWarmUp || st.isDaily(s, t) {
		return harm.Info, false
	}

	ordinary := max(st.ordinary(s, length), math.Exp(ordinaryDrifts*drift))
	exceedsOrdinary := factor >= max(warningSlowdown*math.Exp(drift), ordinarySlowdownFactor*ordinary) && t.Total.excess() >= minPage(isGross)
	isPerceived := isGross || recent.AddedSeconds >= minWarningDelay*recent.Requests
	hasAccumulated := length >= harm.MaxStall && (factor-1)*length.Seconds() >= slowdownBudget.Seconds()

	if !exceedsOrdinary || !isPerceived || !hasAccumulated {
		// The delay in the owner must be unusual by itself.
		isUnusual := min(factor, 1+recent.AddedSeconds/recent.UsualSeconds) > ordinary

		return harm.Info, isUnusual || st.followsEdit(s.Owner, t.Range.Start) || length >= maxOrdinary
	}

	isSevere := t.Share >= harm.CriticalShare && recent.AddedSeconds >= harm.NoticeableDelay.Seconds()*recent.Harmed
	if isSevere && length >= lasting && t.Total.excess() >= manyHarmed {
		return harm.Critical, true
	}
	return harm.Warning, true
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

// isDaily reports whether earlier days had an excursion like the run of t at the same time, as a scheduled job has.
func (s *State) isDaily(subject Subject, t *Test) bool {
	days := map[time.Duration]bool{}

	for _, e := range s.Excursions[subject] {
		lag := t.Range.Start.Sub(e.Range.Start)
		isSameTime := lag.Round(day) > 0 && (lag-lag.Round(day)).Abs() <= baseline.Jitter

		if isSameTime && t.Size <= 2*e.Size && t.Range.Duration() <= e.Range.Duration()+baseline.Jitter {
			days[lag.Round(day)] = true
		}
	}
	return len(days) >= baseline.MinRepetitions
}

// addExcursion records the run of a test that has ended. If there are too many, the smallest is forgotten.
func (s *State) addExcursion(subject Subject, t *Test) {
	earlier := s.Excursions[subject]
	if t.Size == 0 || earlier == nil && len(s.Excursions) >= maxSubjects {
		return
	}

	s.Excursions[subject] = withExcursion(earlier, Excursion{Range: t.Range, Size: t.Size, Paged: t.Severity > harm.Info})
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

// isEdited reports whether the code or the configuration of an entity was changed in r.
func (s *State) isEdited(id string, r evidence.Range) bool {
	for _, c := range s.Changes {
		if c.Entity == id && c.Kind.IsEdit() && r.Contains(c.Time) {
			return true
		}
	}
	return false
}

// followsEdit reports whether harm began during the rollout of an edit of its owner.
func (s *State) followsEdit(owner string, start evidence.Time) bool {
	return s.isEdited(owner, around(start, baseline.MaxRollout, baseline.Propagation))
}

func around(t evidence.Time, before, after time.Duration) evidence.Range {
	return evidence.Range{Start: t.Add(-before), End: t.Add(after)}
}
