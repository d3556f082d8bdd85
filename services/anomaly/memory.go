package anomaly

import "github.com/triflow/triflow/pkg/membudget"

// The average memory of a series in the store and in anomaly detection, from heap profiles. The second
// excludes the packed state.
const bytesPerActiveSeries, bytesPerDetectedSeries = 1200, 700

// trackMemory reports estimates to the memory budget until untrack is called.
func (s *Service) trackMemory() (untrack func() error) {
	untrackSeries := s.deps.Memory.Track(membudget.ActiveSeries, func() int64 { return s.store.NumSeries() * bytesPerActiveSeries })
	untrackDetectors := s.deps.Memory.Track(membudget.Detectors, s.detectorBytes)

	return func() error {
		untrackSeries()
		untrackDetectors()
		return nil
	}
}

func (s *Service) detectorBytes() int64 {
	stats := s.monitor.Stats()
	return stats.Series*bytesPerDetectedSeries + stats.PackedBytes
}
