package monitor

import (
	"context"
	"errors"
	"time"
)

const (
	// maxReads limits the work for one group in one call to Evaluate to about three hours of data, so
	// that a recording does not delay live services.
	maxReads            = 32
	maintenanceInterval = int64(5 * time.Second)
	expiryInterval      = int64(time.Minute)
	// A snapshot takes 600 bytes per series. After a crash, the points that follow it are evaluated again.
	snapshotInterval = int64(20 * time.Minute)
)

// Evaluate advances all groups toward their watermarks and stores the changed anomalies. Call it
// about every second, and again at once if it returns true. Failed work is retried by the next call.
func (m *Monitor) Evaluate(ctx context.Context) (more bool, err error) {
	if err := m.opts.Anomalies.Flush(); err != nil {
		return false, err
	}
	m.applyMerges()
	now := m.now()
	err = m.readAllBack(now)
	behind := map[string]bool{} // by tenant
	for _, g := range m.dueGroups(now) {
		done, groupErr := m.evaluateGroup(ctx, g, now)
		if groupErr != nil {
			err = groupErr
		}
		if !done {
			behind[g.Tenant] = true
		}
	}
	m.endUnreproduced(behind)
	if flushErr := m.opts.Anomalies.Flush(); flushErr != nil {
		return false, errors.Join(err, flushErr)
	}
	return len(behind) > 0 && err == nil, errors.Join(err, m.maintain(now))
}

// dueGroups updates the watermarks and returns the groups that have completed a window or were last
// evaluated a step ago.
func (m *Monitor) dueGroups(now int64) (due []*group) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.current = m.watermarks.Compute(now, m.current.Services)

	for key, g := range m.groups {
		_, hasSenders := m.current.Services[key]
		if hasSenders || now-g.createdAt >= progressWait {
			g.setMarks(m.current.Of(key), now)
			m.closeWindows(g)
		}
		if g.closed > g.Evaluated || now-g.evaluatedAt >= step {
			due = append(due, g)
		}
	}
	return due
}

// evaluateGroup reads the pending windows of g and publishes the results. It reports whether it has
// read all closed windows.
func (m *Monitor) evaluateGroup(ctx context.Context, g *group, now int64) (done bool, err error) {
	for range maxReads {
		r, ok := m.nextRange(g)
		if !ok {
			done = true
			break
		}
		if err := m.readRange(ctx, g, r); err != nil {
			return false, err
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	for _, s := range g.series {
		if done {
			s.Advance(g.closed)
		}
		m.publish(g, &s.series)
	}
	if !done {
		return false, nil
	}
	if g.Signal == metrics {
		m.applyTimeouts(g)
		m.publishAbsences(g, now)
	}

	g.Evaluated = g.closed
	g.evaluatedAt = now
	g.storedBefore = 0
	return true, nil
}

// nextRange returns the next windows to read, if there are any.
func (m *Monitor) nextRange(g *group) (windowRange, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for {
		// The windows of OTLP metrics only record when the service was active.
		if r, ok := g.Windows.Take(g.closed); !ok || g.Signal != metrics {
			return r, ok
		}
	}
}

// maintain runs the periodic tasks that are due.
func (m *Monitor) maintain(now int64) (err error) {
	due := func(last *int64, interval int64) bool {
		if now-*last < interval {
			return false
		}

		*last = now
		return true
	}
	m.mu.Lock()
	save, snapshot := due(&m.maintained, maintenanceInterval), due(&m.snapshotted, snapshotInterval)
	var scratchErr error
	if save {
		m.joint.Maintain(now)
		scratchErr = m.workspace.TakeError()
	}
	if due(&m.expired, expiryInterval) {
		m.expire(now)
	}
	m.mu.Unlock()
	if save {
		err = m.Save()
	}
	if snapshot && err == nil {
		err = m.SaveBaselines()
	}
	return errors.Join(err, scratchErr)
}
