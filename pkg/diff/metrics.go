package diff

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxMetricsPerFinding limits the metrics that are listed for one entity.
	maxMetricsPerFinding = 3
	// maxFactsPerFinding limits the metrics that a ranking considers for one entity.
	maxFactsPerFinding = 12
	// minMetricWeight omits the small shifts that some of many series always have.
	minMetricWeight = 0.06
	// minBaselinePoints is the number of points from which a series has a usual range.
	minBaselinePoints = 2
	// A process is saturated from the first share of its CPU limit, if its baseline is below the second one. They are guesses.
	saturatedCPUShare = 0.9
	usualCPUShare     = 0.8
)

// shift is a series that has left the range of its baseline.
type shift struct {
	*Metric
	// usual is the median of the baseline, and level the most distant value of the period.
	usual, level float64
	onset        int64
	// size is the distance of level from the baseline, from 0 to 1.
	size, weight float64
	isNotable    bool
	// state is the name of the bad state that begins with the shift, if any.
	state string
}

func (s shift) isWorse() bool { return (s.level < s.usual) == (s.Meaning.Harmful == semantics.Down) }

// compareMetrics reports the largest shifts of each entity.
func (c *comparison) compareMetrics() {
	byEntity := map[*identity.Entity][]shift{}

	usualFailures := c.usualFailures()

	for i := range c.Metrics {
		m := &c.Metrics[i]

		e := c.subjectOf(m)
		if !c.includes(e) {
			continue
		}
		if IsStartTime(m.Name) {
			c.compareStartTime(m, e)
			continue
		}

		before := c.baselineValues(m)
		if countsFailures(m) && !usualFailures[m.withoutReplica()] {
			before = make([]float64, minBaselineCount)
		}

		if s, ok := c.findShift(m, e, before); ok {
			byEntity[e] = append(byEntity[e], s)
		}
	}

	for e, shifts := range byEntity {
		slices.SortFunc(shifts, func(a, b shift) int {
			if order := cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Replica, b.Replica)); order != 0 {
				return order
			}
			return cmp.Compare(fmt.Sprint(a.Attributes), fmt.Sprint(b.Attributes))
		})

		c.add(metricFinding(e, shifts))
	}

	c.compareMeasuredReplicas()
}

// subjectOf returns the entity that a series describes. A cluster's exporter names it in a label.
func (c *comparison) subjectOf(m *Metric) *identity.Entity {
	subject := m.Meaning.Subject

	if name := cmp.Or(subject[semantics.Service], entity.WorkloadName(subject[semantics.Pod])); name != "" {
		if found := c.table.FindWorkload(name, subject[semantics.Namespace]); len(found) == 1 {
			return found[0]
		}
	}

	return c.table.Sender(m.Service, m.Replica)
}

// countsFailures reports whether a series is absent until something fails.
func countsFailures(m *Metric) bool {
	return (m.IsRate || m.IsCount) && (m.Meaning.Failed || m.Meaning.Class == semantics.Errors)
}

func (m *Metric) withoutReplica() string { return fmt.Sprint(m.Service, " ", m.Name, m.Attributes) }

// usualFailures returns the series of failures that some replica has in the baseline.
func (c *comparison) usualFailures() map[string]bool {
	usual := map[string]bool{}

	for i := range c.Metrics {
		if m := &c.Metrics[i]; countsFailures(m) && len(c.baselineValues(m)) >= minBaselinePoints {
			usual[m.withoutReplica()] = true
		}
	}

	return usual
}

// baselineValues returns sorted values.
func (c *comparison) baselineValues(m *Metric) (values []float64) {
	for i, t := range m.Times {
		if c.Baseline.Contains(t) {
			values = append(values, m.Values[i])
		}
	}

	slices.Sort(values)

	return values
}

// IsStartTime reports whether a metric is the start time of a process, which shows its restarts.
func IsStartTime(name string) bool {
	return strings.HasPrefix(semantics.Normalize(name), "process_start_time")
}

// compareStartTime reports the restart of a process whose resource attributes stay the same.
func (c *comparison) compareStartTime(m *Metric, e *identity.Entity) {
	// A start time is derived from the boot time, which can move by a second.
	const tolerance = 2

	for i := 1; i < len(m.Times); i++ {
		if c.Period.Contains(m.Times[i]) && m.Values[i] > m.Values[i-1]+tolerance {
			restart := eventRow(replicaName(e, m.Replica), "Restart", m.Times[i])
			c.addEvent(&activity{entity: e, service: m.Service}, KindReplica, restart, weightRestart, replicaLabel(e, m.Replica)+" reports a restart")

			return
		}
	}
}

func metricFinding(e *identity.Entity, shifts []shift) *Finding {
	var parts []string
	var facts []*fact.Fact

	isListed := map[string]bool{}

	for _, s := range shifts {
		next := metricFact(e, s)
		isRepeated := func(earlier *fact.Fact) bool { return earlier.Key == next.Key }

		if len(facts) < maxFactsPerFinding && !slices.ContainsFunc(facts, isRepeated) {
			next.Series = seriesOf(e.ID(), s.Metric)
			facts = append(facts, next)
		}

		if !isListed[s.Name] && len(parts) < maxMetricsPerFinding {
			isListed[s.Name] = true
			parts = append(parts, s.describe(e))
		}
	}

	top := shifts[0]

	return &Finding{
		Kind: KindMetric, Text: "Metrics of " + e.Label + ": " + strings.Join(parts, "; ") + ".", Notable: top.isNotable,
		Entities: []*identity.Entity{e}, Onset: top.onset, Source: Source{Service: top.Service, Metric: top.Name},
		Figure: Figure{Value: top.level}, Baseline: Figure{Value: top.usual}, weight: top.weight, facts: facts, Row: top.row(e),
	}
}

func (s shift) describe(e *identity.Entity) string {
	var labels []string

	for _, key := range slices.Sorted(maps.Keys(s.Attributes)) {
		labels = append(labels, key+"="+redact.Attribute(key, s.Attributes[key]))
	}

	name := s.Name
	if len(labels) > 0 {
		name += "{" + summary.Shorten(strings.Join(labels, ", "), maxNameBytes) + "}"
	}
	if len(e.Replicas) > 1 && s.Replica != "" {
		name += " on " + s.Replica
	}

	text := fmt.Sprintf("%s goes from %s to %s", name, phrase.Number(s.usual), phrase.Number(s.level))
	if unit := unitName(s.Unit); unit != "" && !s.IsCount {
		text += " " + unit
	}
	if s.IsRate {
		text += " per second"
	}
	if s.IsCount {
		text += " requests per export"
	}

	return text
}

// unitName omits the units without a dimension, such as "1" and "{connection}".
func unitName(code string) string {
	if code == "1" || strings.HasPrefix(code, "{") {
		return ""
	}
	if code == "By" {
		return "bytes"
	}

	return summary.Shorten(code, maxNameBytes)
}

// findShift reports whether a series is outside the range of its baseline in half of the period, or at its end.
func (c *comparison) findShift(m *Metric, e *identity.Entity, before []float64) (s shift, ok bool) {
	first, _ := slices.BinarySearch(m.Times, c.Period.Start+1)
	end, _ := slices.BinarySearch(m.Times, c.Period.End+1)
	during := m.Values[first:end]

	if len(before) < minBaselinePoints || len(during) == 0 {
		return s, false
	}

	s = shift{Metric: m, usual: before[len(before)/2]}

	var outside, latest float64

	for i, value := range during {
		latest = distance(m, before, value)
		if latest == 0 {
			continue
		}

		outside++
		s.onset = cmp.Or(s.onset, m.Times[first+i])

		if latest >= s.size {
			s.size = latest
			s.level = value
		}
	}

	if latest == 0 && 2*outside < float64(len(during)) {
		return s, false
	}

	if state := badState(m, s.level); state != "" && badState(m, s.usual) == "" {
		s.state = state
		s.weight = weightBadState
		s.isNotable = true

		return s, true
	}

	s.weight = weightMetric * s.size * relevanceOf(m, e) * saturate(float64(len(before)), 1)

	// Without spans, only metrics show harm to requests.
	isClear := outside >= 2 && len(before) >= minBaselineCount || m.IsCount && s.level >= minNotableCount
	s.isNotable = !e.IsTraced && measuresRequests(m) && s.isWorse() && isClear

	return s, s.isNotable || s.weight >= minMetricWeight
}

// distance returns how far a value is from the sorted values of the baseline, from 0 to 1.
func distance(m *Metric, before []float64, value float64) float64 {
	// A tenth of the baseline may be the remains of an earlier fault.
	trimmed := len(before) / 10
	low, high := before[trimmed], before[len(before)-1-trimmed]

	switch {
	case value >= low && value <= high, math.Abs(value-before[len(before)/2]) < m.Meaning.MinChange:
		return 0
	case badState(m, value) != "" && badState(m, before[len(before)/2]) == "":
		return 1
	case isSaturated(m, value) && high < usualCPUShare*m.Meaning.Capacity:
		return 1
	case high == 0 && m.IsRate:
		return saturate(math.Abs(value), 0.1)
	case high == 0 && (m.Meaning.InProgress || m.Meaning.Indirect && m.Meaning.Class == semantics.Pool && !m.Meaning.Locks): // one request may happen to be in progress
		return saturate(max(0, value-1), minNotableCount)
	case high == 0:
		return saturate(math.Abs(value), 1)
	case high > 0 && value > metricFactor*high:
		return saturate(math.Log(value/high), 1.5)
	case low > 0 && value*metricFactor < low && high < slowFactor*low && !m.IsRate: // the rates of all counters follow the traffic
		return 0.5
	case low > 0 && value == 0 && high < slowFactor*low:
		return 0.25
	}

	return 0
}

// isSaturated reports whether a value is at the CPU limit of a process. A much higher value is a percentage without its unit.
func isSaturated(m *Metric, value float64) bool {
	limit := m.Meaning.Capacity
	isOfProcess := m.Meaning.Class == semantics.CPU && m.Meaning.Scope == "" && !m.Meaning.Indirect

	return isOfProcess && value >= saturatedCPUShare*limit && value < limit/usualCPUShare
}

// badState returns the state that the table of metrics gives a value, regardless of other series and of time, or "".
func badState(m *Metric, value float64) string {
	for _, s := range m.Meaning.States {
		isDerived := len(s.Operands()) > 0 || s.Age || s.IncreaseOver > 0 || s.ZeroWithin > 0 || s.FullWithin > 0
		if isDerived || s.UnlessIdle || s.During != "" || s.Above == nil && s.Below == nil {
			continue
		}

		if (s.Above == nil || value > *s.Above) && (s.Below == nil || value < *s.Below) {
			return s.Symptom
		}
	}

	return ""
}

func measuresRequests(m *Metric) bool {
	switch m.Meaning.Class {
	case semantics.Latency, semantics.Errors, semantics.Availability:
		return true
	default:
		return m.Meaning.Failed
	}
}

// relevanceOf prefers the metrics that say what spans cannot.
func relevanceOf(m *Metric, e *identity.Entity) float64 {
	class := m.Meaning.Class
	repeatsSpans := measuresRequests(m) || class == semantics.Traffic

	switch {
	case class == semantics.Pool, class == semantics.Lag, class == semantics.Status, m.Meaning.Locks:
		return 2
	case m.Meaning.Harmful == semantics.Up && class == semantics.Unknown && !m.Meaning.Guessed():
		return 1.5
	case e.IsTraced && (repeatsSpans || m.Meaning.Scope != ""):
		return 0.1
	case class == semantics.Ignored:
		return 0.4
	case e.IsTraced:
		return 0.5
	}

	return 1
}
