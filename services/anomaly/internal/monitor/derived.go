package monitor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	readTimeout = time.Minute
	// maxOutage is how long the drop in the request rate of a silent service can stay open.
	maxOutage = 12 * time.Hour
)

// StageIncrements schedules the evaluation of a request that has been stored. It reports whether
// a window is outside the blocks that a restart would read, in which case the schedule needs a Save.
func (m *Monitor) StageIncrements(tenant string, in *anomalyv1.AddIncrementsRequest) (added bool) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stageMerges(tenant, in.GetRelabels())

	// The store has counted malformed blocks.
	_ = m.decoder.Each(in, func(s *anomalyv1.SeriesUpdate) { added = m.stageSeries(tenant, s, now) || added })
	return added
}

func (m *Monitor) stageSeries(tenant string, s *anomalyv1.SeriesUpdate, now int64) (added bool) {
	label := func(name string) string { return labelcodec.Get(s.GetLabels(), name) }
	name := label("__name__")

	signal, service, ok := derive.Owner(name, label)
	if !ok || len(s.GetIncrements()) == 0 {
		return false
	}

	g := m.group(watermark.Key{Tenant: tenant, Signal: signal, Service: service})
	if g == nil {
		m.countUnevaluated(tenant, signal, reasonSeriesLimit, len(s.GetIncrements()))
		return false
	}

	g.updatedAt = now
	complete := m.current.Of(g.Key).Complete
	countsArrivals := derive.CountsArrivals(name)
	for _, inc := range s.GetIncrements() {
		at := inc.GetTime() * millisecond
		if at <= 0 {
			continue
		}

		if at > g.closed {
			added = g.Windows.Add(at) || added
		} else if countsArrivals {
			m.countUnevaluated(tenant, signal, reasonLate, 1)
		}
		if countsArrivals && at <= complete && at > complete-maxLateness {
			g.addLate(at, now)
		}
	}
	return added
}

// readRange judges the stored points of g in r.
func (m *Monitor) readRange(ctx context.Context, g *group, r windowRange) error {
	sums, err := m.readWindows(ctx, g, r.From, r.To)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		g.Windows.Add(r.From)
		return fmt.Errorf("read series of service %q of tenant %q: %w", g.Service, g.Tenant, err)
	}

	earlier := map[derive.Key]int64{}
	for key, s := range g.series {
		if key.Name == derive.EdgeRate {
			earlier[key] = min(s.Last(), r.From-step)
		}
	}

	computed := sums.Compute(earlier)
	var added []derive.Key
	for key, points := range computed {
		if g.series[key] == nil {
			added = append(added, key)
		} else {
			m.judge(g, key, points)
		}
	}

	// In reverse order, the series of a service are admitted before those of its edges.
	slices.SortFunc(added, derive.Key.Compare)

	for _, key := range slices.Backward(added) {
		m.judge(g, key, computed[key])
	}
	return nil
}

// readWindows returns the sums of the windows of g in [from, to].
func (m *Monitor) readWindows(ctx context.Context, g *group, from, to int64) (derive.Sums, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if g.selectors == nil {
		g.selectors = derive.OwnedBy(g.Signal, g.Service)
	}

	sums := derive.Sums{}
	err := m.opts.Store.ViewDerived(tenant.NewContext(ctx, g.Tenant), g.selectors, func(stored []metricstore.DerivedSeries) error {
		for _, s := range stored {
			s.AddWithBuckets(windowsOf(s, sums), (from-step)/millisecond, to/millisecond)
		}
		return nil
	})
	return sums, err
}

// judge adds points to a series, which it creates if it is new and within the limit.
func (m *Monitor) judge(g *group, key derive.Key, points []detect.Point) {
	g.Latest = max(g.Latest, points[len(points)-1].At)
	s := m.derived(g, key)
	if s == nil {
		m.markLimited(g.Key)
		if g.storedBefore == 0 {
			m.countUnevaluated(g.Tenant, g.Signal, reasonSeriesLimit, len(points))
		}
		return
	}

	s.updatedAt = m.now()
	s.judged += len(points)
	for _, p := range points {
		s.Add(p)
	}
}

// history implements origin.
func (s *derivedSeries) history(after, until int64) []detect.Point {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()

	after -= after % step
	sums, err := s.monitor.readWindows(ctx, s.group, after+step, until-step)
	if err != nil {
		return nil
	}

	// A series that began earlier is zero in the windows without events.
	since := s.First()
	if s.key.IsProblemLog() {
		since = s.monitor.activeSince(s.group.Tenant, s.key.Service, since) - step
	}

	last := max(after, since)
	edge := s.key
	edge.Name = derive.EdgeRate
	points := sums.Compute(map[derive.Key]int64{edge: last})[s.key]
	return derive.FillZeros(s.key, points, last, after, until-step)
}

// derived returns the series for key, or nil if it is new and exceeds the limit.
func (m *Monitor) derived(g *group, key derive.Key) *derivedSeries {
	s := g.series[key]
	if s == nil && m.seriesPools[g.Signal].Acquire(share(g.Key, key.Name), 1) {
		s = &derivedSeries{key: key, monitor: m, group: g}
		s.series = series{Track: track.New(m.derivedConfig(g, key)), origin: s}
		g.series[key] = s
	}
	return s
}

func (m *Monitor) derivedConfig(g *group, key derive.Key) *track.Config {
	cfg := m.trackConfig(key.Kind())
	cfg.ZeroFill = key.ZeroFill()
	cfg.Options.Silence = key.Name == derive.LogRate
	if key.Name == derive.ServiceRate {
		cfg.OpenZeroFill = maxOutage
	}
	if key.IsProblemLog() {
		// A baseline of zeros makes a new warning or error template an anomaly.
		cfg.ZeroSince = func(at int64) int64 { return m.activeSince(g.Tenant, key.Service, at) }
	}
	if cfg.Kind == detect.Rate || cfg.Kind == detect.Fanout {
		cfg.Skip = func(p detect.Point, expected float64) bool { return m.isDistorted(g, key, p, expected) }
	}
	return cfg
}

// isDistorted reports whether the clocks of replicas, or the missing data of a stalled replica, could
// explain a point of a rate or a fanout.
func (m *Monitor) isDistorted(g *group, key derive.Key, p detect.Point, expected float64) bool {
	if g.Unaligned.Covers(p.At, p.At) && key.Kind() == detect.Rate && !key.IsProblemLog() {
		return true
	}
	if p.Value >= expected {
		return false
	}

	delivered := g.marks.Delivered(p.At)
	if key.IsEdge() {
		delivered = min(delivered, m.serverMarks(g, key).Delivered(p.At))
	}

	// The factor of two allows for uneven load among replicas.
	return delivered < 1 && p.Value >= expected*delivered/2
}

// activeSince returns the first window within one baseline before at in which a service sent any
// signal, or at if there is none.
func (m *Monitor) activeSince(tenant, service string, at int64) int64 {
	since := at
	for _, signal := range []handoffv1.Signal{traces, logs, metrics} {
		if g := m.groups[watermark.Key{Tenant: tenant, Signal: signal, Service: service}]; g != nil {
			if first, ok := g.Windows.FirstAfter(at - track.MaxBackfill - step); ok {
				since = min(since, first)
			}
		}
	}
	return since
}
