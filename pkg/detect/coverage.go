package detect

import (
	"cmp"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// This file decides whether the spans or the metrics of a service show its requests. Spans do, unless they have only just begun, or
// have stopped while the metrics count as many requests as before.

const (
	// handoverTime is the time for which the metrics of a service are still tested after its spans have begun. The spans have no
	// baseline at first, and would learn a fault that is in progress. It is a guess.
	handoverTime = 5 * time.Minute
	// minUntracedPerSecond exceeds the rate of the health checks and scrapes of one instance, which often have no spans. Kubernetes
	// probes every 10 s by default.
	minUntracedPerSecond = 0.5
	// averagingTime is the time over which senders commonly average a rate.
	averagingTime = time.Minute
	// maxSpanAge is the time after the last span of a service in which a point still describes traced requests.
	maxSpanAge = 15 * time.Second
)

// coverage relates the spans of a service to its metrics.
type coverage struct {
	// BusiestID is the series with the most successful requests while spans arrived, and BusiestPerSecond its rate in the window
	// BusiestTime.
	BusiestID        uint64
	BusiestPerSecond float64
	BusiestTime      int64
	// LastUntraced is the last window in which a series has had a similar rate although no spans had arrived.
	LastUntraced int64
	// MetricsUntil is the time until which the metrics are tested although the service is known to have spans.
	MetricsUntil int64
}

// NeedsMetrics reports whether all metrics of a service are tested at a time, even if it has sent spans.
func (p *Profile) NeedsMetrics(service string, now int64) bool {
	p.link()

	s := p.byService[service]

	return s != nil && now <= s.Coverage.MetricsUntil
}

// keepMetrics continues the tests of the metrics of a service for handoverTime.
func (w *window) keepMetrics(service string) {
	if s := w.profile.byService[service]; s != nil {
		s.Coverage.MetricsUntil = w.End + handoverTime.Milliseconds()
	}
}

// isCovered reports whether spans replace the metrics of the requests to an entity.
func (w *window) isCovered(id string) bool {
	return w.names.IsCovered(id) && !w.profile.NeedsMetrics(id, w.End)
}

// noteCoverage records a point of a service and of its entity e.
func (w *window) noteCoverage(p *series.Point, s *service, e *measured) {
	if hasBaseline := elapsed(e.First, w.End) >= steadyTime; hasBaseline && !w.names.IsCovered(s.ID) {
		w.keepMetrics(s.ID)
	}

	perSecond, ok := successesPerSecond(p)
	if !ok || s.LastRequest == 0 {
		return
	}

	c := &s.Coverage
	silence := elapsed(s.LastRequest, w.End)

	// A lower rate after the last span may be the start of an outage.
	if silence == 0 || silence <= maxSpanAge && perSecond > c.BusiestPerSecond {
		c.noteTraced(p.ID, perSecond, w.End)
		return
	}

	// Any series counts, because an instance that is deployed without its exporter of spans has new series.
	followsLastSpan := silence >= max(averagingTime, p.Interval())
	continues := perSecond >= max(minUntracedPerSecond, c.BusiestPerSecond/tolerance)

	if followsLastSpan && continues {
		c.LastUntraced = w.End
		w.keepMetrics(s.ID)
	}
}

// noteTraced records the rate of a series whose requests have spans.
func (c *coverage) noteTraced(id uint64, perSecond float64, now int64) {
	hasEnded := elapsed(c.BusiestTime, now) > lagLifetime

	if id == c.BusiestID || perSecond > c.BusiestPerSecond || hasEnded {
		c.BusiestID = id
		c.BusiestPerSecond = perSecond
		c.BusiestTime = now
	}
}

// successesPerSecond returns the rate of the requests that the entity of a point has served without a known failure. It returns false
// for other points.
func successesPerSecond(p *series.Point) (rate float64, ok bool) {
	m := p.Meaning

	isCount := m.Class == semantics.Traffic || m.Class == semantics.Latency && p.Type == series.Distribution
	if !isCount || m.Client || m.Failed || p.Peer != "" {
		return 0, false
	}

	if p.Type == series.Gauge {
		interval := cmp.Or(p.Interval(), averagingTime)
		return eventsOf(p, interval) / interval.Seconds(), true
	}

	return ratio(p.Count, p.Interval().Seconds()), p.Start != 0
}

// servesWithoutSpans reports whether the latest metrics of a service count requests whose spans are missing.
func (w *window) servesWithoutSpans(s *service) bool {
	last := s.Coverage.LastUntraced
	return last > s.LastRequest && elapsed(last, w.End) <= lagLifetime && !s.sendsSpans(w)
}
