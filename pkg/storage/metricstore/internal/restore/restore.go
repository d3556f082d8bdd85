// Package restore combines the Prometheus series of one OTLP stream into values per export interval.
// The same conversion serves points that are being written and points that are read.
package restore

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// MaxInterval is the exclusive limit, in milliseconds, on the time between two points whose
// difference is used in Columns. It tolerates one missing point at an interval of five minutes.
const MaxInterval = 11 * 60_000

// Sample is the value of a stream for the interval (Start, Time] in Unix milliseconds.
type Sample struct {
	Start, Time int64
	// Value is the value of a gauge, or the increase of a sum or of the count of a distribution.
	Value float64
	// These describe the observations of the interval. They are not finite if they are unknown.
	Mean, P50, P90 float64
}

// Rate returns the increase per second. The sample must not be of a gauge.
func (s Sample) Rate() float64 { return s.Value * 1000 / float64(s.Time-s.Start) }

// Converter computes the samples of one stream from its points.
type Converter struct {
	Temporality translate.Temporality // Instant only for gauges
	previous    Point
}

// Last returns the time of the last point that was passed to Next, or 0.
func (c *Converter) Last() int64 { return c.previous.Time }

// Continuity is the relation of a point of a sum or distribution to the previous one.
type Continuity uint8

const (
	// Continued means that the increase is known. This is true of all deltas.
	Continued Continuity = iota
	// First is the first cumulative point.
	First
	// Reset is a cumulative point below the previous one. If the time of a reset is known, the store
	// has a zero sample there.
	Reset
)

// Increase returns the increase of a point that is after Last, or p itself unless it is Continued.
// It retains p, whose count must be finite.
func (c *Converter) Increase(p Point) (Point, Continuity) {
	previous := c.previous
	c.previous = p
	switch {
	case c.Temporality != translate.Cumulative:
		return p, Continued
	case previous.Time == 0:
		return p, First
	case p.Count() < previous.Count():
		return p, Reset
	}
	return p.Sub(previous), Continued
}

// Next converts a finite point that is after Last, and retains it. It returns false if the increase
// or its interval is unknown.
func (c *Converter) Next(p Point) (Sample, bool) {
	start := c.Last()
	increase, continuity := c.Increase(p)
	switch {
	case c.Temporality == translate.Instant:
		return Sample{Start: p.Time, Time: p.Time, Value: p.F}, true
	case c.Temporality == translate.Delta && p.Start < p.Time:
		return sampleOf(p.Start, increase), true
	case start == 0 || continuity != Continued:
		return Sample{}, false
	}
	return sampleOf(start, increase), true
}

func sampleOf(start int64, increase Point) Sample {
	unknown := math.NaN()
	s := Sample{Start: start, Time: increase.Time, Value: increase.Count(), Mean: unknown, P50: unknown, P90: unknown}
	if !increase.IsDistribution() || s.Value <= 0 {
		return s
	}
	if sum, ok := increase.Sum(); ok {
		s.Mean = sum / s.Value
	}

	s.P50 = increase.Quantile(0.5)
	s.P90 = increase.Quantile(0.9)
	return s
}

// Columns holds finite values at strictly increasing times in Unix milliseconds.
type Columns struct {
	Times []int64
	// Values holds gauge values, increases per second if Rate is set, or the means of a distribution.
	Values []float64
	Rate   bool
	// Counts is set for distributions, whose intervals without observations are omitted.
	Counts []float64
}

// IsConstant reports whether c is a gauge that has one value throughout, or a sum that does not increase.
func (c *Columns) IsConstant() bool {
	if len(c.Values) == 0 {
		return true
	}

	hasEvents := len(c.Counts) > 0 || c.Rate && c.Values[0] > 0

	return !hasEvents && slices.Min(c.Values) == slices.Max(c.Values)
}

// ToColumns converts the points of a stream that are after the given time.
func ToColumns(points []Point, temporality translate.Temporality, after int64) (c Columns) {
	c.Times = make([]int64, 0, len(points))
	c.Values = make([]float64, 0, len(points))

	converter := Converter{Temporality: temporality}

	for i, p := range points {
		// Only the last point before the range contributes to it.
		isEarlier := i+1 < len(points) && points[i+1].Time <= after && points[i+1].IsFinite()
		if isEarlier || !p.IsFinite() {
			continue
		}

		switch s, ok := converter.Next(p); {
		case !ok || s.Time <= after:
		case s.Start != p.Start && s.Time-s.Start >= MaxInterval: // a delta's own interval has no limit
		case temporality == translate.Instant:
			c.add(s.Time, s.Value)
		case p.IsDistribution():
			c.addDistribution(s)
		default:
			c.Rate = true
			c.add(s.Time, s.Rate())
		}
	}
	return c
}

func (c *Columns) add(at int64, value float64) {
	if translate.Finite(value) {
		c.Times, c.Values = append(c.Times, at), append(c.Values, value)
	}
}

// addDistribution uses the median in place of the mean if the sum is unknown.
func (c *Columns) addDistribution(s Sample) {
	if mean := finiteOr(s.Mean, s.P50); translate.Finite(mean) {
		c.add(s.Time, mean)
		c.Counts = append(c.Counts, s.Value)
	}
}

func finiteOr(value, fallback float64) float64 {
	if translate.Finite(value) {
		return value
	}
	return fallback
}
