package snapshot

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// ratePoints is the number of points over which the rate of a counter is averaged.
	ratePoints = 8
	// maxInitialBurst is how many times faster than afterward a new counter may have risen before its
	// first point. A larger total was counted before the series was collected.
	maxInitialBurst = 4
)

// withEarlierZeros returns attributed series with a baseline for the counters that appeared while
// their subject was already measured. SDKs create a counter at its first event, and cAdvisor counts
// throttling only for containers with a CPU limit. It overwrites the elements of all.
func withEarlierZeros(all []Series) []Series {
	byEntity := map[string][]*Series{}
	for i := range all {
		if s := &all[i]; s.Source == evidence.Metrics && len(s.Times) > 0 {
			byEntity[s.Entity] = append(byEntity[s.Entity], s)
		}
	}

	var added []Series
	for _, id := range slices.Sorted(maps.Keys(byEntity)) {
		metrics := byEntity[id]
		slices.SortStableFunc(metrics, func(a, b *Series) int { return cmp.Compare(a.Times[0], b.Times[0]) })

		for i, s := range metrics {
			if s.Meaning == nil || !s.countsHarm() {
				continue
			}

			switch zeros, ok := s.earlierZeros(metrics[:i]); {
			case !ok:
			case zeros.Instance == s.Instance:
				*s = s.Overlay(zeros)
			default:
				// The zeros belong to the replaced pod, so that the start of the new one remains visible.
				added = append(added, zeros)
			}
		}
	}
	return append(all, added...)
}

// countsHarm reports whether s is a counter that has a rate, and for which zero is a normal value.
func (s *Series) countsHarm() bool {
	m := s.Meaning
	isCounter := s.Rate || m.Counter
	if !isCounter || len(s.Counts) > 0 || len(s.Times) < 2 {
		return false
	}
	if m.Guessed() {
		return m.Class == semantics.Errors
	}
	return m.Harmful == semantics.Up && m.Class != semantics.Latency
}

// earlierZeros returns the points that the counter s would have had before it appeared, or false if
// they are unknown. older has the metrics of its entity that began no later, oldest first.
func (s *Series) earlierZeros(older []*Series) (Series, bool) {
	interval := baseline.Interval(s.Times)
	before := evidence.Range{End: s.Times[0].Add(-interval / 2)}
	total := &s.Values[0]
	if s.Rate {
		total = s.initialTotal
	}
	if total == nil {
		return Series{}, false
	}

	// A rate has no point for the interval in which its counter reached the initial total.
	if s.Rate && *total > 0 {
		before.End = before.End.Add(-interval)
	}
	if len(older) == 0 || older[0].Times[0] > before.End {
		return Series{}, false
	}

	rate := s.meanRate(0, min(ratePoints, len(s.Times)))
	if slices.ContainsFunc(older, func(o *Series) bool { return s.continues(o, rate) }) {
		return Series{}, false
	}

	reference := s.reference(older, before, interval)
	if reference == nil {
		return Series{}, false
	}

	// Delta counters have no points for intervals without events, so sparse ones overstate their rate.
	if interval > 2*baseline.Interval(reference.Times) {
		return Series{}, false
	}

	_, n := reference.Bounds(before)
	if *total > maxInitialBurst*rate*s.Times[0].Sub(reference.Times[n-1]).Seconds() {
		return Series{}, false
	}

	zeros := *s
	zeros.Instance = reference.Instance
	zeros.Attributes = s.Meaning.Measure(s.Attributes)
	zeros.Times = reference.Times[:n]
	if s.Rate && !reference.Rate {
		zeros.Times = zeros.Times[1:] // the times of the sender's other rates
	}

	zeros.Values = make([]float64, len(zeros.Times))
	return zeros, true
}

// reference returns the series that shows most recently that the subject of s was measured without s,
// or nil. It has enough points in before for a baseline. interval is that of s.
func (s *Series) reference(older []*Series, before evidence.Range, interval time.Duration) (found *Series) {
	var latest evidence.Time
	for _, o := range older {
		_, n := o.Bounds(before)
		if n <= baseline.MinPoints || !s.hasSubjectOf(o) {
			continue
		}

		last := o.Times[n-1]
		if o.Signal == evidence.Items || o.Instance != s.Instance {
			last = last.Add(-interval) // a metric of the same instance has the exact times of its exports
		}
		if found == nil || last > latest {
			found = o
			latest = last
		}
	}
	return found
}

// hasSubjectOf reports whether the sender of o would have sent s if it had existed. The counters of a
// process depend on its version, whereas a node agent measures every pod of a workload in the same way.
func (s *Series) hasSubjectOf(o *Series) bool {
	if !s.describesPod() {
		return o.Instance == s.Instance && o.resource.Target == s.resource.Target && o.resource.Version == s.resource.Version
	}
	if !o.describesPod() || o.Meaning.Class != s.Meaning.Class {
		return false
	}

	for key, value := range s.Meaning.Measure(s.Attributes) {
		if o.Attributes[key] != value {
			return false
		}
	}
	return true
}

// describesPod reports whether s is a known metric that an agent reports for the pod in its labels.
func (s *Series) describesPod() bool {
	return s.Meaning != nil && !s.Meaning.Guessed() && s.Meaning.Subject[semantics.Pod] != ""
}

// continues reports whether the events of s, which have the given rate, were already counted by the
// older series o, in another pod or under other labels.
func (s *Series) continues(o *Series, rate float64) bool {
	if o.Meaning == nil || o.Name != s.Name {
		return false
	}
	if s.describesPod() {
		return maps.Equal(s.Meaning.Measure(s.Attributes), o.Meaning.Measure(o.Attributes))
	}

	_, n := o.Bounds(evidence.Range{End: s.Times[0]})
	return n > baseline.MinPoints && o.meanRate(max(0, n-ratePoints), n) >= rate/2
}

// meanRate returns the increase per second of a counter over its points [from, to), at least two.
func (s *Series) meanRate(from, to int) float64 {
	total := 0.0
	if s.Rate {
		for _, rate := range s.Values[from:to] {
			total += rate
		}
		return total / float64(to-from)
	}

	for i := from + 1; i < to; i++ {
		total += max(0, s.Values[i]-s.Values[i-1])
	}
	return total / s.Times[to-1].Sub(s.Times[from]).Seconds()
}
