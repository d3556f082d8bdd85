package diff

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxPeriodSteps limits the steps of a period on an axis.
	maxPeriodSteps = 32
	// minLeadSteps is the number of steps before a short period. A longer period has half of its own steps before it.
	minLeadSteps = 18
)

// Axis divides a range into steps of equal length. The last step may be shorter.
type Axis struct {
	summary.Range
	Step time.Duration
}

// NewAxis returns the axis of a period, one of whose steps begins with the period. It begins no earlier than the time first.
func NewAxis(period summary.Range, first int64) Axis {
	a := Axis{Range: period, Step: eventtime.Step}

	for _, longer := range []time.Duration{10 * time.Second, 20 * time.Second, time.Minute, 2 * time.Minute, 10 * time.Minute, 20 * time.Minute} {
		if a.Steps() > maxPeriodSteps {
			a.Step = longer
		}
	}

	step := a.Step.Milliseconds()
	lead := min(int64(max(minLeadSteps, a.Steps()/2)), max(0, period.Start-first)/step)
	a.Start -= lead * step

	return a
}

// Steps returns the number of steps.
func (a Axis) Steps() int { return int((a.Duration() + a.Step - 1) / a.Step) }

// indexOf returns the step of a time, which must be in the range of a.
func (a Axis) indexOf(t int64) int { return int((t - a.Start - 1) / a.Step.Milliseconds()) }

// Series is documented in the protobuf message Sparkline.
type Series struct {
	Values, Totals []float32
	IsLevel        bool
}

// plot is the source of a series. At most one of counted, timed, metric and events is set.
type plot struct {
	// counted may be a part of all.
	counted, all []*row
	timed        []*row
	metric       *Metric
	// events has times.
	events []int64
}

// Chart draws the series of some findings and flows.
type Chart struct {
	Axis
	Findings []*Finding
	Flows    []*Flow

	steps map[summary.Key][]*summary.Row
}

// Senders returns the sorted IDs of the services whose rows Draw needs.
func (c *Chart) Senders() []string {
	var rows []*row

	for _, f := range c.Findings {
		rows = slices.Concat(rows, f.Row.plot.counted, f.Row.plot.timed)
	}

	for _, f := range c.Flows {
		rows = append(rows, f.all...)
	}

	senders := map[string]bool{}
	for _, r := range rows {
		senders[r.Service] = true
	}

	return slices.Sorted(maps.Keys(senders))
}

// Draw sets the series of the findings and the flows. steps is the result of a summary.Stepper for the axis.
func (c *Chart) Draw(steps []*summary.Row) {
	c.steps = map[summary.Key][]*summary.Row{}

	for _, r := range steps {
		c.steps[r.Key] = append(c.steps[r.Key], r)
	}

	for _, f := range c.Findings {
		f.Row.Series = c.series(f.Row.plot)
	}

	for _, f := range c.Flows {
		f.Totals = c.counts(f.all)
		f.Failed = c.counts(f.failed)
		f.Slow = c.sum(f.succeeded, f.slowAmong)
		f.MeanSeconds = c.means(f.timed)
	}
}

// series returns nil if p is empty.
func (c *Chart) series(p plot) *Series {
	switch {
	case p.all != nil:
		return &Series{Values: c.counts(p.counted), Totals: c.counts(p.all)}
	case p.counted != nil:
		return &Series{Values: c.counts(p.counted)}
	case p.timed != nil:
		return &Series{Values: c.means(p.timed)}
	case p.metric != nil:
		return &Series{Values: c.levels(p.metric), IsLevel: true}
	case !slices.ContainsFunc(p.events, c.Contains):
		return nil
	}

	values := make([]float32, c.Steps())

	for _, t := range p.events {
		if c.Contains(t) {
			values[c.indexOf(t)] = 1
		}
	}

	return &Series{Values: values}
}

// sum adds up a value of the keys of some rows in each step. valueOf gets one of the rows, and its counts in a step.
func (c *Chart) sum(rows []*row, valueOf func(*row, *summary.Counts) float64) []float32 {
	values := make([]float32, c.Steps())
	isAdded := map[summary.Key]bool{}

	for _, r := range rows {
		key := r.Key
		key.Text = ""

		if isAdded[key] {
			continue
		}

		isAdded[key] = true

		for _, step := range c.steps[key] {
			if step.Last > c.Start {
				values[c.indexOf(min(step.Last, c.End))] += float32(valueOf(r, &step.Counts))
			}
		}
	}

	return values
}

func (c *Chart) counts(rows []*row) []float32 {
	return c.sum(rows, func(_ *row, step *summary.Counts) float64 { return step.Count })
}

// means returns seconds, and 0 for a step without spans.
func (c *Chart) means(rows []*row) []float32 {
	means := c.sum(rows, func(_ *row, step *summary.Counts) float64 { return step.Seconds })

	for i, count := range c.counts(rows) {
		means[i] /= max(count, 1)
	}

	return means
}

// levels returns the latest value of a metric at the end of each step. The steps before its first point have that point.
func (c *Chart) levels(m *Metric) []float32 {
	values := make([]float32, c.Steps())

	for i := range values {
		after, _ := slices.BinarySearch(m.Times, c.Start+int64(i+1)*c.Step.Milliseconds()+1)
		values[i] = float32(m.Values[max(0, after-1)])
	}

	return values
}
