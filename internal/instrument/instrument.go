// Package instrument creates groups of OpenTelemetry instruments with a single error check.
package instrument

import (
	"errors"

	"go.opentelemetry.io/otel/metric"
)

// Set creates instruments with a common name prefix. Check Err or the result of Observe before
// using them. A Set is not safe for concurrent use.
type Set struct {
	meter       metric.Meter
	prefix      string
	observables []metric.Observable
	err         error
}

// NewSet returns a Set that prepends prefix to every name.
func NewSet(m metric.Meter, prefix string) *Set { return &Set{meter: m, prefix: prefix} }

// Counter creates a counter.
func (s *Set) Counter(name, unit, help string) metric.Int64Counter {
	i, err := s.meter.Int64Counter(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help))
	s.err = errors.Join(s.err, err)
	return i
}

// Histogram creates a histogram. Without bounds, it has the default buckets.
func (s *Set) Histogram(name, unit, help string, bounds ...float64) metric.Int64Histogram {
	i, err := s.meter.Int64Histogram(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help), metric.WithExplicitBucketBoundaries(bounds...))
	s.err = errors.Join(s.err, err)
	return i
}

// FloatHistogram creates a floating-point Histogram.
func (s *Set) FloatHistogram(name, unit, help string, bounds ...float64) metric.Float64Histogram {
	i, err := s.meter.Float64Histogram(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help), metric.WithExplicitBucketBoundaries(bounds...))
	s.err = errors.Join(s.err, err)
	return i
}

// ObservableCounter creates a counter that is reported by the Observe callback.
func (s *Set) ObservableCounter(name, unit, help string) metric.Int64ObservableCounter {
	i, err := s.meter.Int64ObservableCounter(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help))
	s.err = errors.Join(s.err, err)
	s.observables = append(s.observables, i)
	return i
}

// Gauge creates a gauge that is reported by the Observe callback.
func (s *Set) Gauge(name, unit, help string) metric.Int64ObservableGauge {
	i, err := s.meter.Int64ObservableGauge(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help))
	s.err = errors.Join(s.err, err)
	s.observables = append(s.observables, i)
	return i
}

// FloatGauge creates a floating-point Gauge.
func (s *Set) FloatGauge(name, unit, help string) metric.Float64ObservableGauge {
	i, err := s.meter.Float64ObservableGauge(s.prefix+name, metric.WithUnit(unit), metric.WithDescription(help))
	s.err = errors.Join(s.err, err)
	s.observables = append(s.observables, i)
	return i
}

// Observe registers the callback for all observable instruments. It fails if Err is not nil.
func (s *Set) Observe(f metric.Callback) (metric.Registration, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.meter.RegisterCallback(f, s.observables...)
}

// Err returns the errors from creating the instruments.
func (s *Set) Err() error { return s.err }
