package meter

import (
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"

	"github.com/triflow/triflow/services/anomaly/internal/detect"
)

// Sample is one point of a derived series. Labels is shared and must not be modified.
type Sample struct {
	Name   string
	Labels map[string]string
	Kind   detect.Kind
	At     int64 // Unix ns
	Value  float64
	Weight float64 // number of observations, or 0 if unknown
}

// Meter tracks metric streams. It is not safe for concurrent use.
type Meter struct {
	limits  Limits
	streams map[string]*Stream
	order   uint64
}

// Limits bounds a Meter.
type Limits struct {
	Streams int // points of further streams are ignored
	Points  int // per stream; at least 1
}

// New returns an empty Meter.
func New(limits Limits) *Meter { return &Meter{limits: limits, streams: map[string]*Stream{}} }

// Expire removes streams whose last point is older than before, in Unix nanoseconds.
func (m *Meter) Expire(before int64) {
	for key, s := range m.streams {
		if s.last() < before {
			delete(m.streams, key)
		}
	}
}

// All yields the streams in unspecified order.
func (m *Meter) All(yield func(*Stream) bool) {
	for _, s := range m.streams {
		if !yield(s) {
			return
		}
	}
}

// Read returns the samples derived from req, the number of points recorded without a sample, and
// the number ignored. Points are ignored if they are duplicates, too late, incomplete, newer than
// latest (Unix ns), over a limit or use a reserved name.
func (m *Meter) Read(req *collectorv1.ExportMetricsServiceRequest, latest int64) (samples []Sample, recorded, ignored int) {
	r := reader{meter: m, latest: latest}
	for _, resource := range req.GetResourceMetrics() {
		r.resource = resource.GetResource().GetAttributes()
		for _, scope := range resource.GetScopeMetrics() {
			for _, metric := range scope.GetMetrics() {
				r.read(scope.GetScope().GetName(), metric)
			}
		}
	}
	return r.samples, r.recorded, r.ignored
}

// stream returns the stream for key, or nil if it is new and the limit is reached.
func (m *Meter) stream(key string, identity Identity, labels map[string]string) *Stream {
	s := m.streams[key]
	if s == nil && len(m.streams) < m.limits.Streams {
		m.order++
		s = &Stream{Identity: identity, Labels: labels, Order: m.order, history: history{capacity: m.limits.Points}}
		m.streams[key] = s
	}
	return s
}
