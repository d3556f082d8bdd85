package assembly

import (
	"context"
	"time"
)

// Revoke discards the undecided traces of the matching senders without acknowledging them, because
// their partitions have moved. Those senders must not push during the call. It waits for commits in
// progress and their reports, and fails only if ctx is done first.
func (s *Service) Revoke(ctx context.Context, match func(sender string) bool) error {
	select {
	case s.flushing <- struct{}{}:
		defer func() { <-s.flushing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// A flush in progress could still acknowledge batches, so their metrics are discarded only now.
	s.spanMetrics.Revoke(match)
	if discarded := s.flusher.Revoke(match); discarded > 0 {
		s.deps.Log.Info("discarded undecided traces of moved partitions", "traces", discarded)
	}
	return nil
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
