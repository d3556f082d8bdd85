// Package translate maps OTLP data points to Prometheus samples, following the OpenTelemetry
// Prometheus compatibility specification, such that distinct streams have distinct labels.
//
// Each point carries a hash of its stream's identity. Names and labels are built only on request,
// so a caller that caches them by this hash does not allocate for known streams.
package translate

import (
	"iter"
	"math"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// Temporality describes how the points of a stream relate to each other.
type Temporality uint8

const (
	// Instant points are independent measurements.
	Instant Temporality = iota
	// Cumulative points are totals that were zero at their start time.
	Cumulative
	// Delta points are changes between their start and end times.
	Delta
	unspecified
)

// Point is one OTLP data point.
type Point struct {
	// Stream is equal for points that have the same Labels.
	Stream uint64
	// Start and Time are Unix nanoseconds.
	Start, Time uint64
	Temporality Temporality
	// Values has one element per series. Explicit histograms and summaries have several series.
	Values []pointdb.Value
	// Invalid is set if the point cannot be represented. Values is then undefined.
	Invalid  bool
	Resource *Resource

	scope      *metricdata.Scope
	metric     *metricdata.Metric
	data       *metricdata.Point
	descriptor uint64          // hash of the schema URLs, the scope and the metric's identifying fields
	name       string          // Prometheus name, or empty if not yet built
	bounds     []float64       // bucket bounds or quantiles of the leading Values
	builder    *labels.Builder // reused by Labels
}

// Points yields the points of a request. Each is valid until the next iteration, except that its
// histograms may be retained and its Resource is valid as long as the request.
func Points(request *metricdata.Request) iter.Seq[*Point] {
	return func(yield func(*Point) bool) {
		p := &Point{builder: labels.NewBuilder(labels.EmptyLabels())}
		for i := range request.Resources {
			resource := &request.Resources[i]
			p.Resource = newResource(resource)
			for j := range resource.Scopes {
				p.scope = &resource.Scopes[j]
				if !p.readScope(yield) {
					return
				}
			}
		}
	}
}

func (p *Point) readScope(yield func(*Point) bool) bool {
	scope := otlp.MixHash(otlp.MixHash(p.scope.Hash, xxhash.Sum64(p.scope.SchemaURL)), xxhash.Sum64(p.Resource.data.SchemaURL))
	for i := range p.scope.Metrics {
		m := &p.scope.Metrics[i]
		p.metric = m
		p.name = ""
		p.Temporality = temporality(m)
		p.descriptor = otlp.MixHash(scope, m.Hash)
		for j := range m.Points {
			if p.read(&m.Points[j]); !yield(p) {
				return false
			}
		}
	}
	return true
}

func temporality(m *metricdata.Metric) Temporality {
	switch {
	case m.Kind == otlp.MetricGauge || m.Kind == otlp.MetricSummary:
		return Instant
	case m.Temporality == metricdata.Delta:
		return Delta
	case m.Temporality != metricdata.Cumulative:
		return unspecified
	case m.Kind == otlp.MetricSum && !m.Monotonic:
		return Instant
	}
	return Cumulative
}

// read loads a point of the current metric.
func (p *Point) read(d *metricdata.Point) {
	p.data = d
	p.Values = p.Values[:0]
	p.bounds = p.bounds[:0]
	p.Invalid = false
	switch distribution := d.Distribution.(type) {
	case *metricsv1.HistogramDataPoint:
		p.readHistogram(distribution)
	case *metricsv1.ExponentialHistogramDataPoint:
		p.readExponential(distribution)
	case *metricsv1.SummaryDataPoint:
		p.readSummary(distribution)
	default:
		p.addFloat(d.Number.Float())
		p.Invalid = !d.Number.IsSet
	}
	p.finish(d)
}

// finish sets the fields that all types of point share, after Values and bounds.
func (p *Point) finish(d *metricdata.Point) {
	p.Start, p.Time = d.Start, d.Time
	p.Stream = otlp.MixHash(otlp.MixHash(otlp.MixHash(p.Resource.ID, p.descriptor), d.Hash), uint64(len(p.Values)))
	for _, b := range p.bounds {
		p.Stream = otlp.MixHash(p.Stream, math.Float64bits(b))
	}

	if d.NoRecordedValue {
		p.clearValues()
	}

	for _, v := range p.Values {
		// A delta that is not finite would make all later totals meaningless.
		finite := Finite(v.F) && (v.H == nil || Finite(v.H.Sum))
		if p.Temporality == Delta && !finite {
			p.Invalid = true
		}
	}

	if p.Temporality == unspecified || d.NumAttributes > maxAttributes || len(p.metric.Name)+len(p.metric.Unit) > maxTextBytes {
		p.Invalid = true
	}
}

// clearValues replaces the values with staleness markers, or with zero if they are deltas.
func (p *Point) clearValues() {
	p.Invalid = false
	for i, v := range p.Values {
		switch v = v.Zero(); {
		case p.Temporality == Delta:
		case v.H != nil:
			v.H.Sum = math.Float64frombits(value.StaleNaN)
		default:
			v.F = math.Float64frombits(value.StaleNaN)
		}

		p.Values[i] = v
	}
}

// Finite reports whether f is neither NaN nor infinite.
func Finite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }
