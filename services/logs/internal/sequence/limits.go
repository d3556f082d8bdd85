package sequence

import (
	"context"
	"maps"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/logmining/successor"
)

// Limits per tenant, which add up to about 50 MB.
const (
	// Further streams and instances are not monitored.
	maxStreams, maxInstances = 1000, 20_000
	// maxBuffered limits the sum of Buffer.Size. Beyond it, the largest streams are sampled.
	maxBuffered = 500_000
	// maxCompleted limits the completed sequences whose late records are recognized.
	maxCompleted = 100_000
	// maxPairs limits the sum of Baseline.Size. Beyond it, the largest baselines lose rare templates.
	maxPairs = 200_000
)

func (m *Monitor) exceeds(ctx context.Context, name string, n, limit int) bool {
	if n > limit {
		m.deps.Limited.Add(ctx, 1, metric.WithAttributes(attribute.String("limit", name)))
	}
	return n > limit
}

func bufferSize(s *stream) int   { return s.buffer.Size() }
func baselineSize(s *stream) int { return s.Detector.Baseline.Size() }

func (m *Monitor) usage(size func(*stream) int) (total int, largest *stream) {
	most := 0
	for _, s := range m.streams {
		n := size(s)
		if total += n; n > most {
			most, largest = n, s
		}
	}
	return total, largest
}

// limitBuffers first evaluates without waiting for settleTime, so that a replay is sampled only if
// the live traffic would have been.
func (m *Monitor) limitBuffers(ctx context.Context, now time.Time) {
	if total, _ := m.usage(bufferSize); total <= maxBuffered {
		return
	}
	m.evaluate(ctx, now, &templates{catalog: m.deps.Catalog})
	for total, s := m.usage(bufferSize); m.exceeds(ctx, "buffer", total, maxBuffered*3/4); total, s = m.usage(bufferSize) {
		s.buffer.SampleLess()
		m.resampled = now
	}
}

func (m *Monitor) limitBaselines(ctx context.Context) {
	for total, s := m.usage(baselineSize); m.exceeds(ctx, "baseline", total, maxPairs); total, s = m.usage(baselineSize) {
		s.Detector.Baseline.Shrink()
	}
}

// expire drops idle state and raises the sampling rates if there is room.
func (m *Monitor) expire(now time.Time) {
	maps.DeleteFunc(m.clocks, func(_ instanceKey, c *successor.Clock) bool { return c.Idle(now.UnixNano()) })
	for key, s := range m.streams {
		switch idle := now.Sub(time.Unix(0, s.Arrival)); {
		case idle > streamTTL:
			delete(m.streams, key)
		case idle > idleTimeout:
			s.Detector.EndAll()
		}
	}
	if total, _ := m.usage(bufferSize); total < maxBuffered/4 && now.Sub(m.resampled) > time.Minute {
		m.resampled = now
		for _, s := range m.streams {
			s.buffer.SampleMore()
		}
	}
}
