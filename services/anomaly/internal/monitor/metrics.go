package monitor

import (
	"iter"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// AddMetrics evaluates OTLP metrics and stores the changed anomalies. It is idempotent and returns
// the number of new points, even with an error.
func (m *Monitor) AddMetrics(tenant string, req *metricdata.Request, received time.Time) (accepted int, err error) {
	now := m.now()
	m.mu.Lock()
	result := m.meter.Read(tenant, req, received, func(stream *meter.Stream, from int64) {
		g := m.group(metricsOf(tenant, stream.Resource.Entities.GetServiceId()))
		if s := m.updateStream(g, stream, from, now); s != nil {
			m.publish(g, s)
		}
	})
	m.joint.Flush(now)
	for reason, n := range result.Skipped {
		if reason != meter.Duplicate && reason != meter.Invalid { // the metric store counts those
			m.countUnevaluated(tenant, metrics, reason, n)
		}
	}
	for service := range result.Limited {
		m.markLimited(metricsOf(tenant, service))
	}
	m.mu.Unlock()
	m.metricProgress.Accept(result.Progress)
	m.metricProgress.Release(result.Progress)
	return result.Accepted, m.opts.Anomalies.Flush()
}

// ReplayMetrics restores the effect of a request that was passed to AddMetrics before a restart.
func (m *Monitor) ReplayMetrics(tenant string, req *metricdata.Request, received time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.meter.Read(tenant, req, received, func(stream *meter.Stream, from int64) {
		g := m.group(metricsOf(tenant, stream.Resource.Entities.GetServiceId()))
		g.storedBefore = math.MaxInt64
		m.updateStream(g, stream, from, received.UnixNano())
	})
	m.joint.Flush(received.UnixNano())
}

// FinishReplay must follow the last call to ReplayMetrics.
func (m *Monitor) FinishReplay() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.groups {
		if g.Signal != metrics {
			continue
		}
		for _, s := range g.series {
			m.advance(g, s, g.marks.Lead)
			m.publish(g, s)
		}
		g.storedBefore = 0
	}
}

func metricsOf(tenant, service string) watermark.Key {
	return watermark.Key{Tenant: tenant, Signal: metrics, Service: service}
}

// updateStream evaluates the samples of a stream from the given time on. It returns nil if the
// stream is only displayed.
func (m *Monitor) updateStream(g *group, stream *meter.Stream, from, now int64) *series {
	g.updatedAt = now
	m.joint.Add(g.Tenant, stream, from, now)
	for _, sample := range stream.Series[0].Since(from) {
		g.Windows.Add(eventtime.WindowEnd(uint64(sample.At)) * int64(time.Millisecond))
	}
	evaluated := stream.Evaluated()
	if evaluated == nil {
		return nil
	}
	key := seriesKey{derive.Key{Name: evaluated.Name, Service: g.Service}, stream.ID}
	s := g.series[key]
	if s == nil {
		s = &series{
			Track: track.New(m.trackConfig(evaluated.Kind)), key: key, kind: evaluated.Kind,
			labels: stream.Labels(), entities: stream.Resource.Entities,
		}
		g.series[key] = s
	}
	if from <= s.Final() && g.storedBefore == 0 {
		m.countUnevaluated(g.Tenant, metrics, meter.Late, 1)
	}
	var points []detect.Point
	for _, sample := range evaluated.Since(from) {
		points = append(points, detect.Point{At: sample.At, Value: sample.Value, Weight: sample.Weight})
	}
	last := stream.LastAt()
	s.updatedAt = now
	s.Replace(from, last, points)
	m.advance(g, s, last)
	return s
}

// ViewStreams calls view with the OTLP streams of a tenant. view must not block or retain them.
func (m *Monitor) ViewStreams(tenant string, view func(iter.Seq[*meter.Stream])) {
	m.mu.Lock()
	defer m.mu.Unlock()
	view(m.meter.Streams(tenant))
}
