package monitor

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	checkpointBlockBytes = 64 << 10
	// s2StreamPrefix starts an S2 stream. In a gob stream, 0xff precedes only a length of 128 or more.
	s2StreamPrefix = "\xff\x06"
)

func newCheckpointCompressor() *s2.Writer {
	return s2.NewWriter(nil, s2.WriterConcurrency(1), s2.WriterBlockSize(checkpointBlockBytes))
}

// checkpoint tells a restart which windows to read. They bring the baselines of the last snapshot up to
// date. It is stored as a gob stream in which the state of each group follows, so that the encoder
// needs no large buffer. Since format 7, that stream is compressed with S2.
type checkpoint struct {
	Groups      []groupState // only in older checkpoints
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

	encoded := bytes.NewBuffer(make([]byte, 0, m.checkpointBytes+m.checkpointBytes/8))
	m.compressor.Reset(encoded)

	if err := errors.Join(m.encodeCheckpoint(gob.NewEncoder(m.compressor)), m.compressor.Close()); err != nil {
		return fmt.Errorf("encode checkpoint: %w", err)
	}

	m.checkpointBytes = encoded.Len()
	return m.opts.Anomalies.SaveCheckpoint(encoded.Bytes())
}

func (m *Monitor) encodeCheckpoint(encoder *gob.Encoder) error {
	watermarks := m.watermarks.Checkpoint()
	m.mu.Lock()
	defer m.mu.Unlock()

	if err := encoder.Encode(checkpoint{Watermarks: watermarks, Unevaluated: m.unevaluated, LogPosition: m.logPosition}); err != nil {
		return err
	}

	for _, g := range m.groups {
		if err := encoder.Encode(&g.groupState); err != nil {
			return err
		}
	}
	return nil
}

// decode reads a stored checkpoint and puts all of its groups in c.Groups.
func (c *checkpoint) decode(encoded []byte) error {
	var in io.Reader = bytes.NewReader(encoded)
	if bytes.HasPrefix(encoded, []byte(s2StreamPrefix)) {
		in = s2.NewReader(in, s2.ReaderMaxBlockSize(checkpointBlockBytes))
	}

	decoder := gob.NewDecoder(in)
	if err := decoder.Decode(c); err != nil {
		return err
	}

	for {
		var state groupState
		if err := decoder.Decode(&state); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		c.Groups = append(c.Groups, state)
	}
}

func (m *Monitor) load() error {
	encoded, open, err := m.opts.Anomalies.Load()
	c := checkpoint{Unevaluated: m.unevaluated}
	if err == nil && encoded != nil {
		err = c.decode(encoded)
	}
	if err != nil {
		return fmt.Errorf("load checkpoint: %w", err)
	}

	m.watermarks, m.logPosition = watermark.New(m.now(), c.Watermarks), c.LogPosition
	for _, state := range c.Groups {
		if g := m.group(state.Key); g != nil {
			g.groupState = state
			g.marks = watermark.Marks{Lead: state.Evaluated, Complete: state.Evaluated}
			g.closed = state.Evaluated
			g.storedBefore = state.Evaluated + 1
			g.Windows.Reread(0)
		}
	}

	for tenant, anomalies := range open {
		for _, a := range anomalies {
			m.restored[anomalyKey{tenant, a.GetId()}] = a
		}
	}
	return nil
}
