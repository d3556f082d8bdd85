package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// processAttribute matches the attributes that change when an instance is replaced.
var processAttribute = regexp.MustCompile(`(^|[._])(pod|instance|host|node|version|revision|image|pid|uid|id)($|[._])`)

// point is a value, oriented so that higher is worse, with the number of events behind it.
type point struct {
	time          evidence.Time
	value, weight float64
}

type points []point

func byValue(a, b point) int { return cmp.Compare(a.value, b.value) }

func (ps points) weight() (sum float64) {
	for _, p := range ps {
		sum += p.weight
	}
	return sum
}

func (ps points) mean() (mean float64) {
	total := ps.weight()
	for _, p := range ps {
		mean += p.value * (p.weight / total)
	}
	return mean
}

func (ps points) above(limit float64) (n int) {
	for _, p := range ps {
		if p.value > limit {
			n++
		}
	}
	return n
}

func (ps points) extent(step time.Duration) evidence.Range {
	return evidence.Range{Start: ps[0].time.Add(-step), End: ps[len(ps)-1].time}
}

// measure is a quantity across all instances and versions of an entity.
type measure struct {
	// Prepared describes the quantity. Its points are unused.
	series.Prepared
	points points // sorted by time
	step   time.Duration
	// counted is true if the points have weights, and events is baseline.Track.Events.
	counted, events bool
}

// sample returns one point per step in the given ranges: the mean of all events or, for a gauge, the
// worst instance.
func (m *measure) sample(ranges ...evidence.Range) (merged points) {
	rest := slices.DeleteFunc(slices.Clone(m.points), func(p point) bool {
		return p.weight <= 0 || !slices.ContainsFunc(ranges, func(r evidence.Range) bool { return r.Contains(p.time) })
	})
	// Steps are aligned with the end, so that the last one has a point of each instance.
	for len(rest) > 0 {
		end := rest[len(rest)-1].time
		from, _ := slices.BinarySearchFunc(rest, end.Add(-m.step*49/50), func(p point, t evidence.Time) int { return cmp.Compare(p.time, t) })
		p := point{end, rest[from:].mean(), rest[from:].weight()}
		if !m.counted {
			p = point{end, slices.MaxFunc(rest[from:], byValue).value, 1}
		}

		merged = append(merged, p)
		rest = rest[:from]
	}
	slices.Reverse(merged)
	return merged
}

// measures returns the quantities that can show s.
func (c *checker) measures(s Subject) (all []*measure) {
	if s.Kind == symptom.ErrorLogs {
		return c.errorLogs(s.Entity)
	}

	groups := map[string][]*series.Prepared{}
	for _, p := range c.prepared[s] {
		if p.Source == evidence.Spans && p.Instance != "" {
			continue // the series of the entity includes these requests
		}

		attributes := maps.Clone(p.Attributes)
		maps.DeleteFunc(attributes, func(key, _ string) bool { return processAttribute.MatchString(key) })
		key := fmt.Sprintf("%q %q %q %q", p.Signal, p.Name, p.Operation, attributes)
		groups[key] = append(groups[key], p)
	}

	for _, key := range slices.Sorted(maps.Keys(groups)) {
		all = append(all,
			pool(groups[key], func(p *series.Prepared) []float64 { return p.Values }),
			pool(groups[key], func(p *series.Prepared) []float64 { return p.P50 }))
	}
	return all
}

// pool combines one column of several instances.
func pool(group []*series.Prepared, column func(*series.Prepared) []float64) *measure {
	longest := slices.MaxFunc(group, func(a, b *series.Prepared) int { return cmp.Compare(len(a.Times), len(b.Times)) })
	m := &measure{Prepared: *longest, step: stepOf(&longest.Series), counted: len(longest.Counts) > 0}
	m.Instance = ""
	if m.Ratio {
		m.Unit = "1"
	}

	for _, p := range group {
		if len(column(p)) > 0 {
			m.add(p.Track(column(p), m.Harmful))
		}
	}
	slices.SortStableFunc(m.points, func(a, b point) int { return cmp.Compare(a.time, b.time) })
	return m
}

// add appends the points of t, whose model becomes that of m.
func (m *measure) add(t *baseline.Track) {
	m.Effect = t.Effect
	m.events = t.Events
	for i, v := range t.Values {
		weight := 1.0
		if len(t.Counts) > 0 {
			weight = t.Counts[i]
		}

		m.points = append(m.points, point{t.Times[i], v, weight})
	}
}

// compare compares the fault of w with its baseline.
func (m *measure) compare(w symptom.Window) (baseline.Shift, bool) {
	t := baseline.Track{Step: m.step, Effect: m.Effect, Events: m.events}
	for _, p := range slices.Concat(m.sample(w.Baseline...), m.sample(w.Fault)) {
		t.Times = append(t.Times, p.time)
		t.Values = append(t.Values, p.value)
		if m.counted {
			t.Counts = append(t.Counts, p.weight)
		}
	}
	return t.Compare(w.Fault, 1)
}

// original converts the value of a point to the unit of the series.
func (m *measure) original(v float64) float64 {
	if m.Harmful == semantics.Down && v > 0 {
		return 1 / v
	}
	return v
}

// stepOf returns the time that a point of s covers, and at least one window.
func stepOf(s *evidence.Series) time.Duration {
	if s.Source != evidence.Metrics {
		return eventtime.Step
	}
	return max(eventtime.Step, baseline.Interval(s.Times).Round(time.Second))
}
