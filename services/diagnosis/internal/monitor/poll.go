package monitor

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

// poll schedules the ranges that were written since the last poll, and those that depend on them.
func (m *Monitor) poll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	started := m.deps.Now()
	written, cursor, err := m.deps.Source.Updates(ctx, m.cursor)
	if err != nil {
		return err
	}

	var coverage map[string][]evidence.Range
	if len(written) > 0 || m.polled.IsZero() || m.hasUnscheduled() {
		coverage, _, err = m.deps.Source.Updates(ctx, 0)
		if err != nil {
			return err
		}
	}

	now := m.deps.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	for name := range coverage {
		m.state(name)
	}

	for name, state := range m.tenants {
		ranges := written[name]
		if len(state.unscheduled) > 0 {
			ranges = collect.Union(append(state.unscheduled, ranges...))
		}

		if m.schedule.IsRunning(name) {
			state.unscheduled = ranges
			continue
		}

		if covered, ok := coverage[name]; ok {
			state.coverage = covered
		}

		m.scheduleWrites(name, state, ranges, now)
		state.unscheduled = nil
		state.polled = started
	}

	m.cursor = cursor
	m.polled = started
	return nil
}

func (m *Monitor) hasUnscheduled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, state := range m.tenants {
		if len(state.unscheduled) > 0 {
			return true
		}
	}
	return false
}

// scheduleWrites schedules the written and the invalidated ranges of a tenant. The caller holds m.mu.
func (m *Monitor) scheduleWrites(name string, state *tenantState, written []evidence.Range, now time.Time) {
	add := m.schedule.Add
	if state.polled.IsZero() {
		add = m.schedule.Repeat // the checkpoint may be older than the last analysis
	}

	due := written
	if m.deps.InputEnd == nil {
		due = state.future.filter(due, now)
		state.coverage = state.future.clip(state.coverage, now)

		for _, r := range written {
			state.streams.add(write{End: r.End, Time: now})
		}
	}

	if len(written) > 0 {
		if now.Sub(state.written) > maxPause {
			state.steadySince = now
		}

		state.written = now
	}

	for _, r := range due {
		add(name, r, state.polled, now)
		if next, ok := state.coverage.Affected(r.End, m.deps.Store.View(name).Known(), evidence.TimeOf(now)); ok {
			add(name, next, state.polled, now)
		}
	}

	for _, t := range state.invalidated {
		if r, ok := state.coverage.Affected(t, m.deps.Store.View(name).Known(), evidence.TimeOf(now)); ok {
			m.schedule.Repeat(name, r, state.polled, now)
			m.schedule.Wake(name, now)
		}
	}

	state.invalidated = nil
}
