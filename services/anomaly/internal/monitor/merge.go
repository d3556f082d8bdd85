package monitor

import (
	"maps"
	"slices"
	"time"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

const (
	// maxMerges limits the merges of a tenant between evaluations. Others may appear as rate changes.
	maxMerges = 100_000
	// maxIgnoredPoints is the number of merged points that a baseline may lack without being rebuilt.
	// It keeps the eviction of rare templates cheap.
	maxIgnoredPoints = 8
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

	for _, g := range m.groups {
		merges := m.merges[g.Tenant]
		if g.Signal != logs || merges == nil {
			continue
		}

		for _, s := range slices.Collect(maps.Values(g.series)) {
			if merges[s.key.Template] != "" {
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

// mergeSeries removes s and its revisable anomalies, and marks the affected windows to be read again.
func (m *Monitor) mergeSeries(g *group, s *derivedSeries, template string) {
	m.removeDerived(g, s)

	for start := range s.published {
		m.opts.Anomalies.Stage(g.Tenant, s.anomalyID(start), nil)
	}

	g.storedBefore = max(0, g.Complete-maxLateness)
	key := s.key
	key.Template = template
	target := g.series[key]
	points := s.points.AppendAfter(nil, 0)
	if s.Final() == 0 && (target == nil || len(points)-len(points.After(target.Final())) <= maxIgnoredPoints) {
		for _, p := range points.After(g.Complete - rebuildHistory) {
			g.Windows.Add(p.At)
		}
		return
	}
	if target != nil {
		target.Release()
		target.points = track.Buffer{}
		target.Track = track.New(m.derivedConfig(g, key), &target.points)
	}
	g.Windows.Invalidate()

	m.snapshotted = min(m.snapshotted, m.now()-snapshotInterval+mergeSnapshotDelay)
}
