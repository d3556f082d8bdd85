package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	// rebuildHistory is how far back a restart reads the windows of spans and logs.
	rebuildHistory = int64(70 * time.Minute)
	// limitedPeriod is how long after a tenant exceeded the series limit its baselines expire early.
	limitedPeriod = int64(5 * time.Minute)
)

// markLimited records that a series of a service exceeded the limit.
func (m *Monitor) markLimited(key watermark.Key) { m.limited[key.Tenant] = m.now() }

// expire frees the series and groups that are idle.
func (m *Monitor) expire(now int64) {
	maps.DeleteFunc(m.limited, func(_ string, at int64) bool { return now-at > limitedPeriod })

	expired := func(g *group, s *series, updatedAt int64) bool {
		idle := time.Duration(now - max(updatedAt, m.started))
		if idle <= m.opts.SeriesTTL || s.hasOpenAnomaly() {
			return false
		}
		return m.limited[g.Tenant] != 0 || idle > s.Retention()
	}
	m.expireStreams(expired)

	for key, g := range m.groups {
		for _, s := range g.series {
			if expired(g, &s.series, s.updatedAt) {
				m.removeDerived(g, s)
			}
		}

		oldest := min(g.Complete, m.tenants[key.Tenant]) - rebuildHistory
		g.Windows.Trim(oldest)
		g.Unaligned = slices.DeleteFunc(g.Unaligned, func(i watermark.Interval) bool { return i.To < oldest-maxLateness })
		if len(g.series)+len(g.presence.Entities) == 0 && now-g.updatedAt > int64(m.opts.SeriesTTL)+maxLateness {
			delete(m.groups, key)
			if key.Signal != metrics {
				m.groupPools[key.Signal].Release(share(key, ""), 1)
			}
		}
	}
}

func (m *Monitor) expireStreams(expired func(g *group, s *series, updatedAt int64) bool) {
	changed := map[*group]bool{}
	for tenant, streams := range m.streams {
		streams.DeleteFunc(func(st *stream) bool {
			for i := range st.series {
				if !expired(st.group, &st.series[i].series, st.updatedAt) {
					return false
				}
			}

			changed[st.group] = true
			m.removeStream(st)
			return true
		})
		if streams.Len() == 0 {
			delete(m.streams, tenant)
		}
	}

	for g := range changed {
		for id, peers := range g.streams {
			g.streams[id] = slices.DeleteFunc(peers, func(st *stream) bool { return st.group == nil })
			if len(g.streams[id]) == 0 {
				delete(g.streams, id)
			}
		}
	}
}

func (m *Monitor) removeStream(st *stream) {
	g := st.group
	for i := range st.series {
		m.storeCharts(g, &st.series[i].series)
		delete(g.anomalous, &st.series[i].series)
	}
	st.presence.Release()
	delete(m.unread, st)
	m.seriesPools[metrics].Release(share(g.Key, st.Name), 1)
	st.group = nil
}

func (m *Monitor) removeDerived(g *group, s *derivedSeries) {
	m.storeCharts(g, &s.series)
	delete(g.anomalous, &s.series)
	delete(g.series, s.key)
	m.seriesPools[g.Signal].Release(share(g.Key, s.key.Name), 1)
}
