package anomaly

import "github.com/triflow/triflow/pkg/membudget"

// The average memory of a series in the store and in anomaly detection, from heap profiles.
const bytesPerActiveSeries, bytesPerDetector = 1200, 1300

// trackMemory reports estimates to the memory budget until untrack is called.
func (s *Service) trackMemory() (untrack func() error) {
	untrackSeries := s.deps.Memory.Track(membudget.ActiveSeries, func() int64 { return s.store.NumSeries() * bytesPerActiveSeries })
	untrackDetectors := s.deps.Memory.Track(membudget.Detectors, func() int64 { return s.monitor.Stats().Series * bytesPerDetector })

	return func() error {
		untrackSeries()
		untrackDetectors()
		return nil
	}
}
