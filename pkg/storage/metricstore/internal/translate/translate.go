// Package translate maps OTLP data points to Prometheus samples, following the OpenTelemetry
// Prometheus compatibility specification, such that distinct streams have distinct labels.
//
// Each point carries a hash of its stream's identity. Names and labels are built only on request,
// so a caller that caches them by this hash does not allocate for known streams.
package translate

import (
	"iter"
	"math"

	"github.com/prometheus/prometheus/model/value"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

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

	scope      pcommon.InstrumentationScope
	metric     pmetric.Metric
	descriptor uint64 // hash of the schema URLs, the scope and the metric's identifying fields
	name       string // Prometheus name, or empty if not yet built
	attributes pcommon.Map
	exemplars  pmetric.ExemplarSlice
	bounds     []float64 // bucket bounds or quantiles of the leading Values
}

// Points yields the points of a request. Each is valid until the next iteration, except that its
// histograms and Resource may be retained.
func Points(request pmetric.Metrics) iter.Seq[*Point] {
	return func(yield func(*Point) bool) {
		p := new(Point)
		for _, rm := range request.ResourceMetrics().All() {
			p.Resource = newResource(rm.Resource().Attributes())
			for n, sm := range rm.ScopeMetrics().All() {
				if p.scope = sm.Scope(); n == 0 {
					p.Resource.firstScope = p.scope.Name()
				}
				scope := hashStrings(hashMap(p.scope.Attributes()), p.scope.Name(), p.scope.Version(), sm.SchemaUrl(), rm.SchemaUrl())
				for _, m := range sm.Metrics().All() {
					for i := range p.setMetric(m, scope) {
						if p.read(i); !yield(p) {
							return
						}
					}
				}
			}
		}
	}
}

// setMetric prepares p for the points of m and returns their number.
func (p *Point) setMetric(m pmetric.Metric, scope uint64) (points int) {
	p.metric, p.name, p.Temporality = m, "", Instant
	switch m.Type() {
	case pmetric.MetricTypeGauge:
		points = m.Gauge().DataPoints().Len()
	case pmetric.MetricTypeSum:
		points, p.Temporality = m.Sum().DataPoints().Len(), temporality(m.Sum().AggregationTemporality())
		if p.Temporality == Cumulative && !m.Sum().IsMonotonic() {
			p.Temporality = Instant
		}
	case pmetric.MetricTypeHistogram:
		points, p.Temporality = m.Histogram().DataPoints().Len(), temporality(m.Histogram().AggregationTemporality())
	case pmetric.MetricTypeExponentialHistogram:
		h := m.ExponentialHistogram()
		points, p.Temporality = h.DataPoints().Len(), temporality(h.AggregationTemporality())
	case pmetric.MetricTypeSummary:
		points = m.Summary().DataPoints().Len()
	}
	typ, _ := metricType(m)
	p.descriptor = hashStrings(mix(mix(scope, uint64(typ)), uint64(p.Temporality)), m.Name(), m.Unit())
	return points
}

func temporality(t pmetric.AggregationTemporality) Temporality {
	switch t {
	case pmetric.AggregationTemporalityCumulative:
		return Cumulative
	case pmetric.AggregationTemporalityDelta:
		return Delta
	}
	return unspecified
}

// read loads point i of the current metric.
func (p *Point) read(i int) {
	p.Values, p.bounds, p.Invalid = p.Values[:0], p.bounds[:0], false
	switch m := p.metric; m.Type() {
	case pmetric.MetricTypeGauge:
		p.readNumber(m.Gauge().DataPoints().At(i))
	case pmetric.MetricTypeSum:
		p.readNumber(m.Sum().DataPoints().At(i))
	case pmetric.MetricTypeHistogram:
		p.readHistogram(m.Histogram().DataPoints().At(i))
	case pmetric.MetricTypeExponentialHistogram:
		p.readExponential(m.ExponentialHistogram().DataPoints().At(i))
	case pmetric.MetricTypeSummary:
		p.readSummary(m.Summary().DataPoints().At(i))
	}
}

// finish sets the fields that all types of point share, after Values and bounds.
func (p *Point) finish(attributes pcommon.Map, start, end pcommon.Timestamp, flags pmetric.DataPointFlags) {
	p.attributes, p.Start, p.Time = attributes, uint64(start), uint64(end)
	p.Stream = mix(mix(mix(p.Resource.ID, p.descriptor), hashMap(attributes)), uint64(len(p.Values)))
	for _, b := range p.bounds {
		p.Stream = mix(p.Stream, math.Float64bits(b))
	}
	if flags.NoRecordedValue() {
		p.clearValues()
	}
	for _, v := range p.Values {
		// A delta that is not finite would make all later totals meaningless.
		if p.Temporality == Delta && (!Finite(v.F) || v.H != nil && !Finite(v.H.Sum)) {
			p.Invalid = true
		}
	}
	if p.Temporality == unspecified || attributes.Len() > maxAttributes || len(p.metric.Name())+len(p.metric.Unit()) > maxTextBytes {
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
