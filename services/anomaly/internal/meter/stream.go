package meter

import (
	"math"

	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// Type is an OTLP metric type.
type Type int

// Metric types.
const (
	Gauge Type = iota
	Sum
	Histogram
	ExponentialHistogram
	Summary
)

// Identity and labels together identify a stream (OpenTelemetry metrics data model, "Timeseries
// model"). The scope version is excluded so that streams continue across upgrades.
type Identity struct {
	Name, Unit, Scope string
	Type              Type
	Delta             bool // delta temporality
	Monotonic         bool
}

// isGaugeLike reports whether points are used directly rather than converted to rates.
func (i Identity) isGaugeLike() bool {
	return i.Type == Gauge || i.Type == Sum && !i.Monotonic && !i.Delta
}

// IsNumeric reports whether points are numbers rather than distributions.
func (i Identity) IsNumeric() bool { return i.Type == Gauge || i.Type == Sum }

// Stream is one metric with one label set. It is read-only and valid until the next Meter.Read.
type Stream struct {
	Identity
	Labels map[string]string
	// Order is the creation sequence number.
	Order uint64
	history

	numbers       delta.Stream[delta.Number]
	distributions delta.Stream[histogram.Distribution]
	all           histogram.Distribution
}

// Quantile estimates the q-quantile of all observations so far, including the first cumulative
// point, in the metric's unit. It returns false if there are no buckets or observations.
func (s *Stream) Quantile(q float64) (float64, bool) { return s.all.Quantile(q) }

// point holds the accessors common to OTLP data points.
type point interface {
	GetStartTimeUnixNano() uint64
	GetTimeUnixNano() uint64
	GetFlags() uint32
}

// newPoint copies the timestamps and gap flag of p, discarding a start that is after its time.
func newPoint(p point) Point {
	start := p.GetStartTimeUnixNano()
	if start > p.GetTimeUnixNano() {
		start = 0
	}
	const noValue = uint32(metricsv1.DataPointFlags_DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK)
	return Point{Start: int64(start), At: int64(p.GetTimeUnixNano()), Gap: p.GetFlags()&noValue != 0}
}

// increase is a delta and its interval. seconds is 0 if that is unknown or the point is out of
// order.
type increase[T any] struct {
	added   T
	seconds float64
	late    bool // the point must be ignored
}

// computeIncrease converts value to a delta and sets the corresponding flags of p.
func computeIncrease[T delta.Total[T]](s *Stream, totals *delta.Stream[T], p *Point, value T) increase[T] {
	step := delta.Step[T]{Known: true, Delta: value, From: p.Start}
	if !s.Delta {
		step = totals.Next(p.Start, p.At, value)
	} else if p.Start == 0 || p.Start == p.At {
		step.From = s.before(p.At)
	}
	if step.Late {
		s.Stats.Late++
		return increase[T]{late: true}
	}
	p.First, p.Reset, p.HasDelta = !step.Known && !step.Reset, step.Reset, step.Known
	g := increase[T]{added: step.Delta}
	if step.Known && step.From > 0 && p.At > s.last() {
		g.seconds = float64(p.At-step.From) / 1e9
	}
	return g
}

// number records a finite sum value and reports whether it was accepted.
func (s *Stream) number(p Point, n delta.Number) (increase[delta.Number], bool) {
	g := computeIncrease(s, &s.numbers, &p, n)
	if g.late {
		return g, false
	}
	p.DeltaSum, p.HasDeltaSum, p.HasDelta = g.added.Float(), p.HasDelta, false
	s.insert(p)
	return g, true
}

// distribution records d and reports whether it was accepted.
func (s *Stream) distribution(p Point, d histogram.Distribution) (increase[histogram.Distribution], bool) {
	p.Count, p.Sum, p.HasSum = d.Count, d.Sum, d.HasSum
	p.NonFinite = d.HasSum && !finite(d.Sum)
	first := len(s.Points) == 0
	g := computeIncrease(s, &s.distributions, &p, d)
	if g.late {
		return g, false
	}
	switch {
	case p.HasDelta:
		p.DeltaCount, p.DeltaSum, p.HasDeltaSum = g.added.Count, g.added.Sum, g.added.HasSum && finite(g.added.Sum)
		s.all = s.all.Merge(g.added)
	case first:
		s.all = d
	}
	s.insert(p)
	return g, true
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
