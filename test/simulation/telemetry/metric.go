package telemetry

import (
	"slices"
	"sort"
	"time"

	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
)

// Type is the type of an instrument. All but gauges are cumulative.
type Type int

// The types.
const (
	Gauge Type = iota
	Counter
	UpDownCounter
	// Histogram records durations in seconds or, if its unit is "ms" or "milliseconds", in milliseconds.
	Histogram
)

// Buckets selects the bounds of a histogram.
type Buckets int

// The sets of bounds.
const (
	// UnitBuckets is SDKBuckets for the unit "ms", and otherwise the bounds of the HTTP conventions.
	UnitBuckets Buckets = iota
	// SDKBuckets is the default of the SDKs, which suits milliseconds.
	SDKBuckets
	// NoBuckets leaves only the count and the sum.
	NoBuckets
)

// Instrument identifies a metric.
type Instrument struct {
	Name, Unit string
	Type       Type
	Buckets    Buckets
}

func (i Instrument) bounds() []float64 {
	switch {
	case i.Buckets == NoBuckets:
		return nil
	case i.Buckets == SDKBuckets, i.Unit == "ms":
		return []float64{0, 5, 10, 25, 50, 75, 100, 250, 500, 750, 1000, 2500, 5000, 7500, 10000}
	}
	return []float64{0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10}
}

type metric struct {
	Instrument
	streams []*stream
}

// stream has the value of one set of attributes, which is the sum for a histogram.
type stream struct {
	attributes Attributes
	value      float64
	counts     []uint64
}

func (s *Sender) stream(instrument Instrument, attributes Attributes) *stream {
	i := slices.IndexFunc(s.metrics, func(m *metric) bool { return m.Instrument == instrument })
	if i < 0 {
		i = len(s.metrics)
		s.metrics = append(s.metrics, &metric{Instrument: instrument})
	}

	m := s.metrics[i]
	for _, known := range m.streams {
		if slices.Equal(known.attributes, attributes) {
			return known
		}
	}

	added := &stream{attributes: slices.Clone(attributes)}
	m.streams = append(m.streams, added)

	return added
}

// Set sets the current value of a gauge or a counter.
func (s *Sender) Set(instrument Instrument, value float64, attributes Attributes) {
	if s != nil {
		s.stream(instrument, attributes).value = value
	}
}

// Add adds to a counter.
func (s *Sender) Add(instrument Instrument, value float64, attributes Attributes) {
	if s != nil {
		s.stream(instrument, attributes).value += value
	}
}

// Observe adds a duration to a histogram.
func (s *Sender) Observe(instrument Instrument, d time.Duration, attributes Attributes) {
	if s == nil {
		return
	}

	value := d.Seconds()
	if instrument.Unit == "ms" || instrument.Unit == "milliseconds" {
		value *= 1000
	}

	bounds := instrument.bounds()

	st := s.stream(instrument, attributes)
	if st.counts == nil {
		st.counts = make([]uint64, len(bounds)+1)
	}

	st.value += value
	st.counts[sort.SearchFloat64s(bounds, value)]++
}

// ClearMetrics removes all streams, as a failed scrape does.
func (s *Sender) ClearMetrics() {
	if s != nil {
		s.metrics = nil
	}
}

func (m *metric) encode(start, now uint64) *metricspb.Metric {
	const cumulative = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE

	out := &metricspb.Metric{Name: m.Name, Unit: m.Unit}

	switch m.Type {
	case Gauge:
		out.Data = &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: m.numbers(0, now)}}
	case Histogram:
		out.Data = &metricspb.Metric_Histogram{Histogram: &metricspb.Histogram{AggregationTemporality: cumulative, DataPoints: m.histograms(start, now)}}
	default:
		out.Data = &metricspb.Metric_Sum{Sum: &metricspb.Sum{AggregationTemporality: cumulative, IsMonotonic: m.Type == Counter, DataPoints: m.numbers(start, now)}}
	}
	return out
}

func (m *metric) numbers(start, now uint64) (points []*metricspb.NumberDataPoint) {
	for _, st := range m.streams {
		points = append(points, &metricspb.NumberDataPoint{
			StartTimeUnixNano: start, TimeUnixNano: now, Attributes: st.attributes.encode(),
			Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: st.value},
		})
	}
	return points
}

func (m *metric) histograms(start, now uint64) (points []*metricspb.HistogramDataPoint) {
	for _, st := range m.streams {
		var count uint64
		for _, n := range st.counts {
			count += n
		}

		point := &metricspb.HistogramDataPoint{
			StartTimeUnixNano: start, TimeUnixNano: now, Attributes: st.attributes.encode(),
			Count: count, Sum: new(st.value), ExplicitBounds: m.bounds(),
		}
		if m.Buckets != NoBuckets {
			point.BucketCounts = slices.Clone(st.counts)
		}

		points = append(points, point)
	}
	return points
}
