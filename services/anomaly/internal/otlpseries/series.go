// Package otlpseries defines the series that anomaly detection computes from a stored OTLP stream:
//   - Gauges and non-monotonic cumulative sums yield their value.
//   - Other sums yield a per-second rate under the same name.
//   - Histograms and summaries yield name.rate, name.mean and name.p90. Durations are converted to
//     seconds.
package otlpseries

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// Measure selects a value of a metricstore.Sample.
type Measure uint8

// Measures.
const (
	Value Measure = iota
	Rate
	Mean
	P90
)

// Series is one measure of a stream.
type Series struct {
	Stream  *metricstore.StreamRef
	Measure Measure
}

// Measures returns the range of the measures of a stream.
func Measures(stream *metricstore.StreamRef) (first, last Measure) {
	switch {
	case stream.IsGauge():
		return Value, Value
	case !stream.IsDistribution():
		return Rate, Rate
	}
	return Rate, P90
}

// Of returns the series of a stream. The first has a point for each finite sample.
func Of(stream *metricstore.StreamRef) (all []Series) {
	first, last := Measures(stream)
	for measure := first; measure <= last; measure++ {
		all = append(all, Series{stream, measure})
	}
	return all
}

// Name returns the name of the metric, with a suffix if it is a distribution.
func (s Series) Name() string {
	if !s.Stream.IsDistribution() {
		return s.Stream.Name
	}
	return s.Stream.Name + [...]string{Rate: ".rate", Mean: ".mean", P90: ".p90"}[s.Measure]
}

// Unit returns the UCUM unit, or "" if it is unknown.
func (s Series) Unit() string {
	switch _, isTime := secondsOf(s.Stream.Unit); {
	case s.Measure == Rate && s.Stream.IsDistribution():
		return "1/s"
	case s.Measure == Rate:
		return cmp.Or(s.Stream.Unit, "1") + "/s"
	case isTime && s.Stream.IsDistribution():
		return "s"
	}
	return s.Stream.Unit
}

// Kind returns the model that suits the series.
func (s Series) Kind() detect.Kind {
	switch _, isTime := secondsOf(s.Stream.Unit); {
	case s.Measure == Value:
		return detect.Untyped // untyped Prometheus counters arrive as gauges
	case s.Measure == P90 && isTime:
		return detect.Duration
	}
	return detect.Gauge
}

// AppendPoints appends the finite values of the series to dst. A weight is the number of events, or
// 0 if it is unknown.
func (s Series) AppendPoints(dst []detect.Point, samples []metricstore.Sample) []detect.Point {
	// Prometheus reserves these suffixes for counters, whose type federation omits.
	cumulative := strings.HasSuffix(s.Stream.Name, "_total") || strings.HasSuffix(s.Stream.Name, "_bucket")
	for _, x := range samples {
		p := detect.Point{At: x.Time * int64(time.Millisecond), Value: s.value(x), Cumulative: cumulative}
		if s.Measure != Value && x.Value > 0 && x.Value == math.Trunc(x.Value) {
			p.Weight = x.Value
		}
		if !math.IsNaN(p.Value) && !math.IsInf(p.Value, 0) {
			dst = append(dst, p)
		}
	}
	return dst
}

func (s Series) value(x metricstore.Sample) float64 {
	switch s.Measure {
	case Value:
		return x.Value
	case Rate:
		return x.Rate()
	}

	scale, _ := secondsOf(s.Stream.Unit)
	if s.Measure == Mean {
		return x.Mean * scale
	}
	return x.P90 * scale
}

// secondsOf returns the length of a time unit in seconds, or 1 and false for another unit.
func secondsOf(unit string) (float64, bool) {
	switch unit {
	case "s":
		return 1, true
	case "ms":
		return 1e-3, true
	case "us":
		return 1e-6, true
	case "ns":
		return 1e-9, true
	}
	return 1, false
}
