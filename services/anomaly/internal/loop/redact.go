package loop

import (
	"github.com/triflow/triflow/pkg/alert"
)

// redact removes the quotes of spans and logs from the state and from the checkpoint of the loop, after their deletion.
func (l *tenantLoop) redact() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	// A loop without a checkpoint must begin where its reader says.
	if stored, err := l.deps.Checkpoints.LoopCheckpoint(l.name); err != nil || len(stored) == 0 && l.state == nil {
		return err
	}
	if err := l.load(0); err != nil {
		return err
	}

	s := l.state
	s.Loop.Redact()

	if s.Backfill != nil {
		s.Backfill.State.Loop.Redact()
	}

	for i := range s.Outbox {
		u, err := alert.DecodeUpdate(s.Outbox[i].Encoded)
		if err != nil {
			return err
		}

		for _, a := range u.Alerts {
			a.Redact()
		}

		if s.Outbox[i].Encoded, err = u.Encode(); err != nil {
			return err
		}
	}

	return l.save()
}
