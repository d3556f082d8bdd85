package monitor

import (
	"iter"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// AddMetrics evaluates OTLP metrics and stores the changed anomalies. It is idempotent and returns
// the number of new points, even with an error.
func (m *Monitor) AddMetrics(tenant string, req *metricdata.Request, received time.Time) (accepted int, err error) {
	accepted = m.StageMetrics(tenant, req, received)
	return accepted, m.opts.Anomalies.Flush()
}

// StageMetrics is like AddMetrics, but leaves storing the anomalies to Evaluate or Save.
func (m *Monitor) StageMetrics(tenant string, req *metricdata.Request, received time.Time) (accepted int) {
	now := m.now()
	m.mu.Lock()
	result := m.meter.Read(tenant, req, received, func(in *meter.Stream, from int64) {
		st := m.streamOf(tenant, in)
		if from <= st.series[0].Final() {
			m.countUnevaluated(tenant, metrics, meter.Late, 1)
		}
		m.updateStream(st, from, now)
		for i := range st.series {
			m.publish(st.group, &st.series[i].series)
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
	return result.Accepted
}

// ReplayMetrics restores the effect of a request that was passed to AddMetrics before a restart.
func (m *Monitor) ReplayMetrics(tenant string, req *metricdata.Request, received time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.meter.Read(tenant, req, received, func(in *meter.Stream, from int64) {
		st := m.streamOf(tenant, in)
		st.group.storedBefore = math.MaxInt64
		st.presence.Resume(from)
		m.updateStream(st, from, received.UnixNano())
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
		g.storedBefore = math.MaxInt64
		for st := range g.allStreams {
			for i := range st.series {
				m.advance(g, &st.series[i].series, g.marks.Lead)
				m.publish(g, &st.series[i].series)
			}
		}
		g.storedBefore = 0
	}
}

func metricsOf(tenant, service string) watermark.Key {
	return watermark.Key{Tenant: tenant, Signal: metrics, Service: service}
}

// updateStream evaluates the samples of a stream from the given time on.
func (m *Monitor) updateStream(st *stream, from, now int64) {
	g := st.group
	g.updatedAt = now
	m.joint.Add(g.Tenant, st.Stream, from, now)
	m.buffers.samples = st.Series[0].AppendSince(m.buffers.samples[:0], from)
	for _, sample := range m.buffers.samples {
		st.presence.Observe(sample.At, now)
		if sample.At != g.lastPoint {
			g.lastPoint = sample.At
			g.Windows.Add(eventtime.WindowEnd(uint64(sample.At)) * int64(time.Millisecond))
		}
	}
	for i := range st.series {
		s := &st.series[i]
		if s.Last() == 0 {
			s.seed()
		}
		s.Changed(from)
		m.advance(g, &s.series, st.LastAt())
	}
}

// ViewStreams calls view with the OTLP streams of a tenant. view must not block or retain them.
func (m *Monitor) ViewStreams(tenant string, view func(iter.Seq[*meter.Stream])) {
	m.mu.Lock()
	defer m.mu.Unlock()
	view(m.meter.Streams(tenant))
}
