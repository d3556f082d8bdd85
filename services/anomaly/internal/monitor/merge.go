package monitor

import (
	"maps"
	"slices"
	"time"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	// maxMerges limits the merges of a tenant between evaluations. Others may appear as rate changes.
	maxMerges = 100_000
	// maxIgnoredPoints is the number of merged points that a baseline may lack without being rebuilt.
	// It keeps the eviction of rare templates cheap.
	maxIgnoredPoints = 8
	// minSettledPoints is the number of points from which a baseline may lack them.
	minSettledPoints = 120
	// mergeSnapshotDelay is how soon the snapshot is replaced after a baseline was rebuilt.
	mergeSnapshotDelay = int64(30 * time.Second)
)

// stageMerges schedules the update of log template series whose increments the store has moved.
// Otherwise the merged template would appear to vanish, and the one that replaced it to burst.
func (m *Monitor) stageMerges(tenant string, moved []*anomalyv1.Relabel) {
	for _, r := range moved {
		if m.merges[tenant] == nil {
			m.merges[tenant] = map[string]string{}
		}
		if len(m.merges[tenant]) < maxMerges {
			m.merges[tenant][r.GetFrom()] = r.GetTo()
		}
	}
}

// applyMerges must not overlap with readRange, which could recreate a series from an earlier read.
func (m *Monitor) applyMerges() {
	m.mu.Lock()
	defer m.mu.Unlock()

	if len(m.merges) == 0 {
		return
	}

	for _, g := range m.groups {
		merges := m.merges[g.Tenant]
		if g.Signal != logs || merges == nil {
			continue
		}

		for _, s := range slices.Collect(maps.Values(g.series)) {
			// An earlier merge may have removed the series as its target.
			if merges[s.key.Template] != "" && g.series[s.key] == s {
				m.mergeSeries(g, s, finalTemplate(merges, s.key.Template))
			}
		}
	}
	clear(m.merges)
}

// finalTemplate follows a chain of merges. Recreated templates can form a cycle.
func finalTemplate(merges map[string]string, template string) string {
	for i := 0; i < len(merges) && merges[template] != ""; i++ {
		template = merges[template]
	}
	return template
}

// mergeSeries removes s. Unless s is negligible, the baseline of the template that replaces it is
// learned again from the stored windows, as after a restart.
func (m *Monitor) mergeSeries(g *group, s *derivedSeries, template string) {
	key := s.key
	key.Template = template
	target := g.series[key]

	s.EndAnomaly()
	m.removeDerived(g, s)

	from := s.First()
	if target != nil {
		if s.judged <= maxIgnoredPoints && target.judged >= minSettledPoints {
			return
		}

		from = min(from, target.First())
		m.removeDerived(g, target)

		for _, open := range target.Anomalies() {
			m.restored[anomalyKey{g.Tenant, target.anomalyID(open.Start)}] = target.message(open)
		}
	}

	g.Windows.Reread(from)
	g.storedBefore = g.Evaluated + 1
	g.evaluatedAt = 0
	if s.judged > maxIgnoredPoints {
		m.snapshotted = min(m.snapshotted, m.now()-snapshotInterval+mergeSnapshotDelay)
	}
}
