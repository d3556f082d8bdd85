package recovery

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// improvedShare is the largest share of the harm that remains after a change that removed most of it.
	improvedShare = 0.5
	// levelPeriod is the time over which the levels before and after a change are compared.
	levelPeriod = time.Minute
	// minQuiet is the shortest normal time before a change that shows that the harm had ended.
	minQuiet = 2 * eventtime.Step
	// decliningShare is the share of all pairs of points in which the later one is lower, above which
	// a signal declines steadily. Ten independent points exceed it with a probability of 0.1%.
	decliningShare = 0.85
)

// unit is the unit of an excess. Greater values are more important.
type unit int

const (
	// otherUnit stands for the unit of a signal that cannot be added to others.
	otherUnit unit = iota
	// delayPerSecond is the time that requests wait beyond their baseline, in seconds per second.
	delayPerSecond
	failuresPerSecond
)

// excess is the deviation of a signal from its baseline before and after a change. Both values assume
// the traffic before the change, so that fewer requests are no improvement.
type excess struct {
	unit          unit
	before, after float64
}

func (e excess) isMostlyRemoved() bool { return e.before > 0 && e.after <= improvedShare*e.before }

// excessOf compares the points before a change with those after it, of which period is the latest part.
func (r reference) excessOf(before, after, period points) excess {
	if len(before) == 0 {
		return excess{}
	}

	// The short period follows a slow change sooner, and the long one is less affected by noise.
	current := min(r.level(period), r.level(r.latest(after, levelPeriod)))
	e := excess{before: max(0, r.levelBefore(before)-r.baseline), after: max(0, current-r.baseline)}

	switch {
	case r.counted && r.IsRatio:
		e.unit = failuresPerSecond
	case r.counted && r.Class == semantics.Latency && r.Unit == "s":
		e.unit = delayPerSecond
	default:
		return e
	}

	requestsPerSecond := before.weight() / before.extent(r.step).Duration().Seconds()
	e.before *= requestsPerSecond
	e.after *= requestsPerSecond
	return e
}

// levelBefore returns the level to which an undo would return the signal.
func (r reference) levelBefore(before points) float64 {
	if r.intermittent {
		return max(r.level(before), r.level(r.latest(before, levelPeriod)))
	}
	return r.level(r.latest(before, levelPeriod))
}

// hasBursts reports whether isolated high points can be the fault, and not noise.
func (r reference) hasBursts() bool { return r.intermittent || r.Class == semantics.Errors }

// level returns the mean of ps. It ignores spikes, unless the fault consists of them.
func (r reference) level(ps points) float64 { return r.withoutSpikes(ps).mean() }

// withoutSpikes omits the highest points of ps, unless they can be the fault.
func (r reference) withoutSpikes(ps points) points {
	spikes := len(ps) / spikeInterval
	if spikes == 0 || r.hasBursts() {
		return ps
	}

	// The first point is kept, because it may be the end of the fault.
	ps = slices.Clone(ps)
	slices.SortFunc(ps[1:], byValue)
	return ps[:len(ps)-spikes]
}

// totalExcess returns the sum of the signals with the given unit.
func totalExcess(signals []Signal, u unit) excess {
	total := excess{unit: u}
	for _, s := range signals {
		if s.excess.unit == u {
			total.before += s.excess.before
			total.after += s.excess.after
		}
	}
	return total
}

// Reduction is the kind of harm of which a change has removed at least half.
type Reduction int

// The reductions.
const (
	NoReduction Reduction = iota
	FewerFailures
	LessDelay
	// LessDeviation applies to an incident whose harm to requests is not measured.
	LessDeviation
)

// Improved reports whether the state is NotRecovered although the change has removed most of the harm.
func (r Result) Improved() bool { return r.State == NotRecovered && r.Reduction() != NoReduction }

// Reduction returns the harm that the change has mostly removed.
//
// The harm is the sum over all signals, so that a minor one cannot outweigh the others. Failed requests
// take precedence over delay. Signals such as logs and pool waits count only if no request shows harm.
func (r Result) Reduction() Reduction {
	var abnormal []Signal
	for _, s := range r.Signals {
		if s.State == NotRecovered {
			abnormal = append(abnormal, s)
		}
	}

	failures, delay := totalExcess(r.Signals, failuresPerSecond), totalExcess(r.Signals, delayPerSecond)
	stillFails := slices.ContainsFunc(abnormal, func(s Signal) bool { return s.excess.unit == failuresPerSecond })

	switch {
	case slices.ContainsFunc(abnormal, Signal.isSilence):
		return NoReduction
	case failures.isMostlyRemoved():
		return FewerFailures
	case stillFails:
		return NoReduction
	case delay.isMostlyRemoved():
		return LessDelay
	case delay.before > 0, len(abnormal) == 0:
		return NoReduction
	}

	for _, s := range abnormal {
		if !s.excess.isMostlyRemoved() {
			return NoReduction
		}
	}
	return LessDeviation
}

// unrelatedFall returns the time at which the harm fell if that is outside the period in which the change
// took effect, and otherwise 0. It examines the signal with the most harm.
func (c *checker) unrelatedFall(signals []Signal) evidence.Time {
	leading := signals[0]
	for _, s := range signals[1:] {
		if s.excess.exceeds(leading.excess) {
			leading = s
		}
	}

	// Another signal or a bad state may have lasted until the change.
	isEarly := leading.fall <= c.Effect.Start
	if isEarly && c.Effect.Start.Sub(c.lastSymptom) < minQuiet {
		return 0
	}
	return leading.fall
}

// exceeds reports whether e was a greater harm to requests before the change than other.
func (e excess) exceeds(other excess) bool {
	switch {
	case e.unit == otherUnit || e.before == 0:
		return false
	case e.unit == other.unit || other.before == 0:
		return e.before > other.before
	}
	return e.unit > other.unit
}

// fallOfEpisode returns the end of a symptom without a level, unless that is the effect of the change.
func (c *checker) fallOfEpisode(end evidence.Time, step time.Duration) evidence.Time {
	if c.Effect.Start.Sub(end) >= max(minQuiet, step) || end.Sub(c.Effect.End) > step {
		return end
	}
	return 0
}

// fallOfLevel returns the time at which a signal fell, unless that is the effect of the change. before and
// after have the points since the start of the fault and since the change.
func (c *checker) fallOfLevel(r reference, before, after points) evidence.Time {
	if len(before) == 0 {
		return 0
	}

	if late := r.lateFall(r.levelBefore(before), after, c.Effect.End); late != 0 {
		return late
	}
	return r.earlyFall(r.sample(evidence.Range{Start: c.Window.Fault.Start, End: c.Effect.Start}))
}

// earlyFall returns the last abnormal time of ps if the normal points after it are no pause of the fault,
// and otherwise 0.
func (r reference) earlyFall(ps points) evidence.Time {
	last, longestPause := -1, 0
	for i, p := range ps {
		if p.value <= r.abnormal {
			continue
		}
		if last >= 0 {
			longestPause = max(longestPause, i-last-1)
		}

		last = i
	}

	quiet := ps[last+1:]
	if last < 0 || len(quiet) <= longestPause || !r.suffices(quiet, minQuiet) {
		return 0
	}
	return ps[last].time
}

// lateFall returns the time until which ps retained most of the deviation of level if that is after the
// deadline, and otherwise 0. A steady decline, as of a backlog, counts from its start.
func (r reference) lateFall(level float64, ps points, deadline evidence.Time) evidence.Time {
	limit := max(r.abnormal, r.baseline+improvedShare*(level-r.baseline))

	// The period begins a few points before the deadline, so that one spike after it is not enough.
	for len(ps) > 0 && deadline.Sub(ps[0].time) >= pausePoints*r.step {
		ps = ps[1:]
	}

	ps = r.untilFall(ps, level, limit)
	if len(ps) == 0 {
		return 0
	}

	last := ps[len(ps)-1].time
	isAfterDeadline := last.Sub(deadline) >= r.step
	if !isAfterDeadline || r.level(ps) <= limit+r.strayError(ps) || ps.declinesSteadily() {
		return 0
	}
	return last
}

// untilFall returns the points before a signal fell from level to less than limit. It ends where the cumulative
// excess over limit is greatest (Page 1954), so that a later spike does not extend it.
func (r reference) untilFall(ps points, level, limit float64) points {
	var sum, greatest float64

	end := 0
	for i, p := range ps {
		value := p.value
		if !r.hasBursts() {
			value = min(value, level)
		}

		sum += (value - limit) * p.weight
		if sum > greatest {
			greatest = sum
			end = i + 1
		}
	}
	return ps[:end]
}

// declinesSteadily reports whether nearly every point is lower than the earlier ones (Mann 1945).
func (ps points) declinesSteadily() bool {
	pairs, lower := 0, 0
	for i, p := range ps {
		for _, earlier := range ps[:i] {
			pairs++

			if p.value < earlier.value {
				lower++
			}
		}
	}
	return float64(lower) > decliningShare*float64(pairs)
}
