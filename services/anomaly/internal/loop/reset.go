package loop

import (
	"github.com/triflow/triflow/pkg/alert"
	detectstate "github.com/triflow/triflow/pkg/detect/state"
)

// Reset discards the profiles, the alerts and the history of a tenant, after the deletion of its
// series. The loop keeps its position, and its next update resolves the firing alerts. Reset waits
// for the loop of the tenant.
func (s *Server) Reset(tenant string) error {
	l := s.loopOf(tenant)

	// The reader still gets the updates in the outbox.
	if err := l.redact(); err != nil {
		return err
	}

	return l.reset()
}

func (l *tenantLoop) reset() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	// A loop without a checkpoint must begin where its reader says.
	if stored, err := l.deps.Checkpoints.LoopCheckpoint(l.name); err != nil || len(stored) == 0 {
		return err
	}
	if err := l.load(0); err != nil {
		return err
	}
	if err := l.resolveAlerts(); err != nil {
		return err
	}

	s := l.state
	s.Loop = alert.Loop{Links: s.Loop.Links}
	s.Events.Pending = detectstate.Kubernetes{}
	s.Backfill = nil

	// The decoder stays in memory, because writers send each key only once per partition.
	l.reader.points = pointReader{}
	l.backfillReader = newReader(l.deps.Store, marks{})
	l.status.Store(nil)

	return l.save()
}

// resolveAlerts adds updates without alerts to the outbox. The reader resolves each firing alert that
// an update lacks.
func (l *tenantLoop) resolveAlerts() error {
	s := l.state

	if len(s.Loop.Tests) > 0 {
		s.Judged += stepMillis
		l.arrivals.advance(s.Judged)

		if err := s.addEmptyUpdate(update{Time: s.Judged, IsLive: s.Liveness.IsFollowing}); err != nil {
			return err
		}
	}

	if s.Backfill == nil {
		return nil
	}

	s.BackfillSequence++

	return s.addEmptyUpdate(update{Time: s.Backfill.State.Judged + stepMillis, BackfillSequence: s.BackfillSequence, EndsBackfill: true})
}

func (s *state) addEmptyUpdate(next update) (err error) {
	empty := &alert.Update{Time: next.Time, HasChanged: true}
	if next.Encoded, err = empty.Encode(); err != nil {
		return err
	}

	s.Outbox = append(s.Outbox, next)

	return nil
}
