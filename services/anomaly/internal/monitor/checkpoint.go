package monitor

import (
	"bytes"
	"encoding/gob"
	"fmt"

	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// checkpoint tells a restart which windows to read. They bring the baselines of the last snapshot up to
// date.
type checkpoint struct {
	Groups      []groupState
	Watermarks  watermark.Checkpoint
	Unevaluated map[ledgerKey]map[string]uint64
	LogPosition []byte
}

// SetLogPosition records that the input up to a position of a log has been staged. Save stores it.
func (m *Monitor) SetLogPosition(position []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.logPosition = position
}

// LogPosition returns the last position that was set or loaded, or nil.
func (m *Monitor) LogPosition() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.logPosition
}

// Save stores the changed anomalies and a checkpoint.
func (m *Monitor) Save() error {
	m.saveMu.Lock()
	defer m.saveMu.Unlock()

	c := checkpoint{Watermarks: m.watermarks.Checkpoint()}
	var encoded bytes.Buffer
	m.mu.Lock()
	c.Unevaluated, c.LogPosition = m.unevaluated, m.logPosition
	for _, g := range m.groups {
		c.Groups = append(c.Groups, g.groupState)
	}

	err := gob.NewEncoder(&encoded).Encode(c)
	m.mu.Unlock()
	if err != nil {
		return fmt.Errorf("encode checkpoint: %w", err)
	}
	return m.opts.Anomalies.SaveCheckpoint(encoded.Bytes())
}

func (m *Monitor) load() error {
	encoded, open, err := m.opts.Anomalies.Load()
	c := checkpoint{Unevaluated: m.unevaluated}
	if err == nil && encoded != nil {
		err = gob.NewDecoder(bytes.NewReader(encoded)).Decode(&c)
	}
	if err != nil {
		return fmt.Errorf("load checkpoint: %w", err)
	}

	m.watermarks, m.logPosition = watermark.New(m.now(), c.Watermarks), c.LogPosition
	for _, state := range c.Groups {
		if g := m.group(state.Key); g != nil {
			g.groupState, g.marks = state, watermark.Marks{Lead: state.Evaluated, Complete: state.Complete}
			g.storedBefore = max(0, state.Complete-maxLateness)
			g.Windows.Invalidate()
		}
	}

	for tenant, anomalies := range open {
		for _, a := range anomalies {
			m.restored[anomalyKey{tenant, a.GetId()}] = a
		}
	}
	return nil
}
