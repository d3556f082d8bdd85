package monitor

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// recentPeriod is how long data, or a series over the limit, counts as recent.
const recentPeriod = int64(5 * time.Minute)

// status is the state of detection for one signal of a service. Where several apply, the highest is
// reported.
type status int

const (
	noSeries status = iota
	noRecentData
	callsStopped // on one edge
	noBaseline
	monitored
	requestsStopped
	delayed
	overflow
	detectorLimit
	storeLimit
)

var reasons = [...]string{
	noSeries:        "No requests, calls, logs or metrics that anomaly detection evaluates.",
	noRecentData:    "No data in the last 5 minutes.",
	callsStopped:    "Calls have stopped, or their spans are not arriving.",
	requestsStopped: "Requests have stopped, or their spans are not arriving.",
	noBaseline:      "Not enough data for a baseline yet.",
	delayed:         "Detection is more than a minute behind because Triflow has a backlog or one of its services is down.",
	overflow:        "Span metrics are aggregated as \"other\" because the limit assembly.max-services was reached.",
	detectorLimit:   "Series are not evaluated because the limit anomaly.max-series was reached.",
	storeLimit:      "Series are not stored because the limit anomaly.series-active was reached.",
}

// coverage holds the state of the services of one tenant by ID.
type coverage map[string]*serviceCoverage

type serviceCoverage struct {
	spans, other status
	evaluated    int64
}

func (c coverage) add(service string, signal handoffv1.Signal, s status, evaluated int64) {
	if c[service] == nil {
		c[service] = &serviceCoverage{}
	}
	sc := c[service]
	if sc.evaluated = max(sc.evaluated, evaluated); signal == traces {
		sc.spans = max(sc.spans, s)
	} else {
		sc.other = max(sc.other, s)
	}
}

// Coverage returns the services and dependencies of the context's tenant, ordered by ID. The state
// of a service is that of its span metrics, or of its logs and metrics if it has no recent spans.
func (m *Monitor) Coverage(ctx context.Context) (out []*anomalyv1.Coverage) {
	c := m.coverage(tenant.FromContext(ctx))
	for service, limited := range m.opts.Store.Limited(ctx) {
		if limited.Spans {
			c.add(service, traces, storeLimit, 0)
		}
		if limited.Metrics {
			c.add(service, metrics, storeLimit, 0)
		}
		if limited.Logs {
			c.add(service, logs, storeLimit, 0)
		}
	}
	for _, service := range slices.Sorted(maps.Keys(c)) {
		s := c[service].spans
		if s <= noRecentData {
			s = max(s, c[service].other)
		}
		out = append(out, &anomalyv1.Coverage{ServiceId: service, EvaluatedTime: timestamp(c[service].evaluated), UnmonitoredReason: reasons[s]})
	}
	return out
}

func (m *Monitor) coverage(tenant string) coverage {
	c, now := coverage{}, m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, g := range m.groups {
		if key.Tenant == tenant {
			c.addGroup(g, now, m.current.Backlogs[key.Signal])
		}
	}
	for key := range m.limited {
		if key.Tenant == tenant {
			c.add(key.Service, key.Signal, detectorLimit, 0)
		}
	}
	overflowed := m.groups[watermark.Key{Tenant: tenant, Signal: traces, Service: spanseries.Overflow}] != nil
	for key := range m.current.Services {
		switch {
		case key.Tenant != tenant || m.groups[key] != nil:
		case key.Signal == traces && overflowed:
			c.add(key.Service, key.Signal, overflow, 0)
		default:
			c.add(key.Service, key.Signal, noSeries, 0)
		}
	}
	return c
}

func (c coverage) addGroup(g *group, now int64, backlog time.Duration) {
	own := noSeries
	if g.Signal != metrics && len(g.series) == 0 && now-g.updatedAt < recentPeriod {
		own = noBaseline // no window is complete yet
	}
	for st := range g.allStreams {
		if own = max(own, g.streamStatus(&st.series[0], backlog)); own >= monitored {
			break
		}
	}
	for key, s := range g.series {
		state := monitored
		switch last := s.LastBefore(math.MaxInt64); {
		case last == 0:
			continue // all of its increments were retracted
		case backlog > time.Minute:
			state = delayed
		case g.Evaluated-last > recentPeriod:
			state = noRecentData
		case key.Name == derive.ServiceRate && g.stopped(key):
			state = requestsStopped
		case key.IsEdge() && g.stopped(derive.Key{Name: derive.EdgeRate, Service: key.Service, Client: key.Client}):
			state = callsStopped
		case !s.HasBaseline():
			state = noBaseline
		}
		own = max(own, state)
		if key.Name != derive.EdgeFanout { // it continues after the last call
			c.add(key.Service, g.Signal, state, g.Evaluated)
		}
	}
	c.add(g.Service, g.Signal, own, g.Evaluated)
}

func (g *group) streamStatus(s *streamSeries, backlog time.Duration) status {
	switch {
	case backlog > time.Minute:
		return delayed
	case g.Evaluated > max(s.Due(), s.owner.Last*millisecond+recentPeriod):
		return noRecentData
	case !s.HasBaseline():
		return noBaseline
	}
	return monitored
}

// stopped reports whether a rate is anomalous and has been zero for three windows.
func (g *group) stopped(rate derive.Key) bool {
	s := g.series[rate]
	return s != nil && s.hasOpenAnomaly() && g.Evaluated-s.LastBefore(math.MaxInt64) >= 3*step
}

// markLimited records that a series of a service exceeded the limit. Beyond maxLimited services, it
// does so only for those with a group; the others are reported as having no series.
func (m *Monitor) markLimited(key watermark.Key) {
	const maxLimited = 100_000
	if len(m.limited) < maxLimited || m.groups[key] != nil {
		m.limited[key] = m.now()
	}
}
