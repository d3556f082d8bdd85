package sequence

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"

	"github.com/triflow/triflow/pkg/logmining/successor"
)

// OpenMonitor resumes from the stored baselines and anomalies. Open sequences are not stored: after
// a restart they lack their first steps, which breaks no rule.
func OpenMonitor(deps Deps) (*Monitor, error) {
	m := &Monitor{deps: deps, streams: map[streamKey]*stream{}, clocks: map[instanceKey]*successor.Clock{}}
	state, err := deps.Store.LoadSequenceState()
	if err == nil && state != nil {
		err = gob.NewDecoder(bytes.NewReader(state)).Decode(&m.streams)
	}
	if err != nil {
		return nil, fmt.Errorf("load sequence baselines: %w", err)
	}
	return m, nil
}

// Flush evaluates all complete sequences and stores a checkpoint. Call it before shutdown.
func (m *Monitor) Flush(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.evaluate(ctx, m.deps.Now(), &templates{catalog: m.deps.Catalog})
	return m.save()
}

func (m *Monitor) save() error {
	if !m.dirty {
		return nil
	}
	var state bytes.Buffer
	err := gob.NewEncoder(&state).Encode(m.streams)
	if err == nil {
		err = m.deps.Store.SaveSequenceState(state.Bytes())
	}
	if err != nil {
		return fmt.Errorf("save sequence baselines: %w", err)
	}
	m.dirty, m.saved = false, m.deps.Now()
	return nil
}
