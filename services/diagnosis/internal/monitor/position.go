package monitor

import "github.com/triflow/triflow/pkg/rca/evidence"

// AnalyzedUntil returns the event time up to which the telemetry of a tenant has been analyzed. It returns
// false if none awaits analysis.
func (m *Monitor) AnalyzedUntil(tenant string) (evidence.Time, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.schedule.AnalyzedUntil(tenant)
}
