package loop

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/alert"
)

// encodeCheckpoint returns the stored form of a state. encoding/gob identifies a field by its name, and silently drops a
// field that has been renamed. testdata/stored_fields.txt therefore lists all of them.
func encodeCheckpoint(s *state) ([]byte, error) {
	var b bytes.Buffer

	compressor := s2.NewWriter(&b, s2.WriterConcurrency(1), s2.WriterBlockSize(64<<10))
	err := errors.Join(gob.NewEncoder(compressor).Encode(s), compressor.Close())

	return b.Bytes(), err
}

// decodeCheckpoint reverses encodeCheckpoint. It also reads format 10.
func decodeCheckpoint(data []byte) (*state, error) {
	s := new(state)
	if err := gob.NewDecoder(s2.NewReader(bytes.NewReader(data))).Decode(s); err != nil {
		return nil, err
	}

	if err := s.upgradeOutbox(); err != nil {
		return nil, fmt.Errorf("convert an update of format 10: %w", err)
	}

	return s, nil
}

// upgradeOutbox converts the updates of format 10, which are gob streams like the checkpoint itself. The outbox of a backfill
// is always empty in a checkpoint.
func (s *state) upgradeOutbox() (err error) {
	for i := range s.Outbox {
		u := &s.Outbox[i]
		if len(u.Data) == 0 {
			continue
		}

		var old alert.Update
		if err := gob.NewDecoder(bytes.NewReader(u.Data)).Decode(&old); err != nil {
			return err
		}

		if u.Encoded, err = old.Encode(); err != nil {
			return err
		}

		u.Data = nil
	}

	return nil
}
