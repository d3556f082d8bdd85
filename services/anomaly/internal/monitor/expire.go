package monitor

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	// rebuildHistory is how far back a restart reads the windows of spans and logs.
	rebuildHistory = int64(70 * time.Minute)
	// evictAfter is the time without points after which the detectors of a stream leave memory.
	evictAfter = 5 * time.Minute
	// limitedPeriod is how long after a tenant exceeded the series limit its baselines expire early.
	limitedPeriod = int64(5 * time.Minute)
)

// markLimited records that a series of a service exceeded the limit.
func (m *Monitor) markLimited(key watermark.Key) { m.limited[key.Tenant] = m.now() }

// expire frees the series and groups that are idle.
func (m *Monitor) expire(now int64) {
	maps.DeleteFunc(m.limited, func(_ string, at int64) bool { return now-at > limitedPeriod })

	m.expireStreams(now)

	for key, g := range m.groups {
		for _, s := range g.series {
			if m.isExpired(g, m.idleTime(s.updatedAt, now), s.retention(m.opts.SeriesTTL)) {
				m.removeDerived(g, s)
			}
		}

		oldest := min(g.Evaluated, m.current.Tenants[key.Tenant]) - rebuildHistory
		g.Windows.Trim(oldest)
		g.Unaligned = slices.DeleteFunc(g.Unaligned, func(i watermark.Interval) bool { return i.To < oldest-maxLateness })
		if len(g.series)+len(g.presence.Entities) == 0 && now-g.updatedAt > int64(m.opts.SeriesTTL)+maxLateness {
			m.removeGroup(key)
		}
	}
}

func (m *Monitor) removeGroup(key watermark.Key) {
	delete(m.groups, key)

	if key.Signal != metrics {
		m.groupPools[key.Signal].Release(share(key, ""), 1)
	}
}

// forever is the retention of a series with an open anomaly.
const forever = time.Duration(math.MaxInt64)

func (m *Monitor) idleTime(updatedAt, now int64) time.Duration {
	return time.Duration(now - max(updatedAt, m.started))
}

// isExpired reports whether a series has been idle for longer than its retention, or than the TTL if
// its tenant needs the capacity.
func (m *Monitor) isExpired(g *group, idle, retention time.Duration) bool {
	if retention != forever && m.limited[g.Tenant] != 0 {
		return idle > m.opts.SeriesTTL
	}
	return idle > retention
}

// retention returns how long s is kept without new points, which is at least ttl.
func (s *series) retention(ttl time.Duration) time.Duration {
	if s.HasOpenAnomaly() {
		return forever
	}
	return max(ttl, s.Retention())
}

// retention returns the longest retention of the series of st, which must be unpacked or evicted.
func (m *Monitor) retention(st *stream) time.Duration {
	if st.series == nil {
		return st.evictedRetention
	}

	var longest time.Duration
	for i := range st.series {
		longest = max(longest, st.series[i].retention(m.opts.SeriesTTL))
	}
	return longest
}

// expireStreams evicts the streams that are idle and removes those that have expired.
func (m *Monitor) expireStreams(now int64) {
	changed := map[*group]bool{}
	for tenant, streams := range m.streams {
		streams.DeleteFunc(func(st *stream) bool {
			idle := m.idleTime(st.updatedAt, now)
			if idle <= evictAfter {
				return false
			}
			if st.evictedRetention == 0 {
				m.evict(st)
			}
			if !m.isExpired(st.group, idle, m.retention(st)) {
				return false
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
	m.unpack(st)

	for i := range st.series {
		s := &st.series[i].series
		m.finish(g, s)
		delete(g.anomalous, s)
		s.Release()
	}
	m.keepPacked(st)
	m.setPacked(st, nil)

	st.presence.Release()
	delete(m.unread, st)
	m.seriesPools[metrics].Release(share(g.Key, st.Name), 1)
	st.group = nil
}

func (m *Monitor) removeDerived(g *group, s *derivedSeries) {
	m.finish(g, &s.series)
	delete(g.anomalous, &s.series)
	delete(g.series, s.key)
	s.Release()
	m.seriesPools[g.Signal].Release(share(g.Key, s.key.Name), 1)
}
