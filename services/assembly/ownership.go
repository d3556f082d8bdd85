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

// DeliveryStatus reports on the ingestion instances. It is implemented by partition.Fence.
type DeliveryStatus interface {
	LastInterruption() time.Time
	StrandedUntil() time.Time
}

// SetDeliveryStatus protects traces whose spans are delayed. It must be called before Run.
//
// Traces stay open until TraceIdleTimeout after the last interruption. That delay ends after a minute,
// or when half of MaxPendingBytes is in use. Traces that may have stranded spans are kept, unless a drop
// policy matches, because the policies cannot see those spans.
func (s *Service) SetDeliveryStatus(status DeliveryStatus) { s.delivery = status }

func (s *Service) lastInterruption() time.Time {
	if s.delivery == nil {
		return time.Time{}
	}
	return s.delivery.LastInterruption()
}

// keepOpenedBefore implements decision.Config.KeepOpenedBefore.
func (s *Service) keepOpenedBefore() int64 {
	if s.delivery != nil {
		if until := s.delivery.StrandedUntil(); !until.IsZero() {
			return until.Add(s.cfg.TraceIdleTimeout).UnixNano()
		}
	}
	return 0
}
