package baseline

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// The smallest deviations of requests that matter.
const (
	LatencyFactor = 1.5
	// LatencyIncrease, in seconds, is a few time slices: the delay that a busy scheduler adds.
	LatencyIncrease = 0.015
	ErrorFactor     = 2
	// ErrorIncrease is five times the error budget of a 99.9% objective.
	ErrorIncrease = 0.005
)

const (
	// MinHistory is the first time of a series, which is no baseline: connections and caches are still cold.
	MinHistory = 30 * time.Second
	// WarmUp is the time in which a new process compiles its code and fills its caches.
	WarmUp = evidence.WarmUp
	// MaxRollout is how long a rollout may take. It is the default progress deadline of Kubernetes.
	MaxRollout = evidence.MaxRollout
	// Propagation is the time within which the effects of a fault or a change usually begin.
	Propagation = evidence.Propagation
	// MaxSpread is the time in which a fault fills the queues and pools around it.
	MaxSpread = evidence.MaxSpread
	// Recurrence is the longest pause after which the same harm continues its incident.
	Recurrence = 3 * time.Minute
)

// ErrorEffect returns the smallest relevant deviation of an error ratio.
func ErrorEffect() Effect {
	return Effect{Factor: ErrorFactor, Increase: ErrorIncrease, Duration: MinDuration}
}

// Threshold returns the significance that justifies an incident if n tracks are scanned. It grows with
// n (Bonferroni), so that the rate of false incidents does not.
func Threshold(n int) float64 {
	const (
		perTrack  = 5.5 // once in about 18 days of 5 s windows
		minTracks = 30
	)
	return perTrack + math.Log10(float64(max(n, minTracks)))
}

// Before returns the baseline of a fault: the time from first to its start that is outside the abnormal
// ranges. It leaves a margin for a partly affected window before a range and for the backlog after it.
// A range that would leave no baseline is ignored.
func Before(fault evidence.Range, first evidence.Time, abnormal []evidence.Range) []evidence.Range {
	normal := []evidence.Range{{Start: min(first, fault.Start), End: fault.Start}}
	for _, r := range abnormal {
		excluded := evidence.Range{Start: r.Start.Add(-Resolution), End: r.End.Add(2 * Resolution)}
		if rest := subtract(normal, excluded); len(rest) > 0 {
			normal = rest
		}
	}
	return normal
}

func subtract(ranges []evidence.Range, excluded evidence.Range) []evidence.Range {
	var rest []evidence.Range
	for _, r := range ranges {
		if r.Start < excluded.Start {
			rest = append(rest, evidence.Range{Start: r.Start, End: min(r.End, excluded.Start)})
		}
		if r.End > excluded.End {
			rest = append(rest, evidence.Range{Start: max(r.Start, excluded.End), End: r.End})
		}
	}
	return rest
}

// IsWarmUp reports whether r began with the start of a process of one of the entities, and lasts no longer
// than their rollout and the warm-up of its last instance. changes is sorted by time.
func IsWarmUp(r evidence.Range, changes []evidence.Change, entities []string, warmUp time.Duration) bool {
	beginning := evidence.Range{Start: r.Start.Add(-WarmUp / 2), End: r.Start.Add(2 * Resolution)}

	var end evidence.Time
	for _, c := range changes {
		isStart := c.Kind == evidence.Deploy || c.Kind == evidence.Restart || c.Kind == evidence.Scale

		switch {
		case !isStart || !slices.Contains(entities, c.Entity):
		case end == 0 && beginning.Contains(c.Time):
			end = max(r.Start, c.Time).Add(warmUp)
		case end != 0 && c.Kind == evidence.Deploy && c.Time <= end.Add(2*Resolution):
			end = max(end, c.Time.Add(warmUp))
		}
	}
	return r.End <= min(end, r.Start.Add(MaxRollout))
}

// Continues returns the start of the known incident that r continues after a gap in the snapshot. A snapshot
// has the baseline of a long incident and the range that is analyzed, but not the time between them.
func (t *Track) Continues(r Run, known []evidence.Range, analyzed evidence.Range) (onset evidence.Time, ok bool) {
	times, start := evidence.Series{Times: t.Times}, t.Range(r).Start
	for _, k := range known {
		from, to := times.Bounds(evidence.Range{Start: k.Start, End: start})
		hasGap := start.Sub(k.Start) >= time.Duration(to-from+1)*t.Step
		if k.Contains(start) && start <= analyzed.Start && hasGap && to-from < MinPoints {
			return k.Start, true
		}
	}
	return 0, false
}
