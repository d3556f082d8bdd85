package monitor

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// progress is the state that survives a restart. Its maps are keyed by tenant.
type progress struct {
	Cursor uint64
	// Pending has the ranges before Cursor that await analysis.
	Pending map[string][]evidence.Range
	// Services has the IDs of the services, whose state is unknown after a restart.
	Services map[string][]string
	// Pauses has tenantState.ordinaryPause, unless that is 0.
	Pauses map[string]time.Duration
	// Streams has tenantState.streams, unless that is empty.
	Streams map[string]streams
}

// save stores the progress and the state of detection if they have changed. A failure only causes repeated work.
func (m *Monitor) save() {
	m.mu.Lock()
	c := progress{
		Cursor: m.cursor, Pending: m.schedule.Pending(),
		Services: map[string][]string{}, Pauses: map[string]time.Duration{}, Streams: map[string]streams{},
	}

	for name, state := range m.tenants {
		if len(state.unscheduled) > 0 {
			c.Pending[name] = append(c.Pending[name], state.unscheduled...)
		}

		if len(state.streams) > 0 {
			c.Streams[name] = state.streams
		}

		if state.ordinaryPause > 0 {
			c.Pauses[name] = state.ordinaryPause
		}

		for _, h := range state.health.Services {
			c.Services[name] = append(c.Services[name], h.Entity)
		}
	}
	m.mu.Unlock()
	m.savedAt = m.deps.Now()
	if err := m.deps.Checkpoints.Save(); err != nil {
		m.deps.Log.Warn("failed to store the state of detection", "error", err)
	}

	value, err := json.Marshal(c)
	if err == nil && !bytes.Equal(value, m.saved) {
		err = m.deps.Store.SetCheckpoint(value)
	}
	if err != nil {
		m.deps.Log.Warn("failed to store the checkpoint", "error", err)
		return
	}

	m.saved = value
}

func (m *Monitor) restore() error {
	value, err := m.deps.Store.Checkpoint()
	if err != nil || value == nil {
		return err
	}
	var c progress
	if err := json.Unmarshal(value, &c); err != nil {
		return fmt.Errorf("decode checkpoint: %w", err)
	}

	m.cursor = c.Cursor
	for name, ranges := range c.Pending {
		for _, r := range ranges {
			m.schedule.Repeat(name, r, time.Time{}, m.deps.Now())
		}
	}

	for name, pause := range c.Pauses {
		m.state(name).ordinaryPause = pause
	}

	for name, stored := range c.Streams {
		m.state(name).streams = stored
	}

	for name, services := range c.Services {
		state := m.state(name)
		for _, service := range services {
			state.health.Services = append(state.health.Services, result.Health{Entity: service})
		}
	}
	return nil
}
