package assembly

import "time"

// Revoke discards the undecided traces of the matching senders without acknowledging them, because
// their partitions have moved. Those senders must not push during the call. It waits for a flush in
// progress.
func (s *Service) Revoke(match func(sender string) bool) {
	s.spanMetrics.Revoke(match)
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if discarded := s.flusher.Revoke(match); discarded > 0 {
		s.deps.Log.Info("discarded undecided traces of moved partitions", "traces", discarded)
	}
}

// DelayDecisionsAfter keeps traces open until TraceIdleTimeout after the time that lastInterruption
// returns, so that they are not decided while some of their spans are delayed. The delay ends after
// a minute, or when half of MaxPendingBytes is in use. It must be called before Run.
func (s *Service) DelayDecisionsAfter(lastInterruption func() time.Time) {
	s.interruptions = lastInterruption
}

func (s *Service) lastInterruption() time.Time {
	if s.interruptions == nil {
		return time.Time{}
	}
	return s.interruptions()
}
