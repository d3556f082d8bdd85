package track

import (
	"fmt"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// Snapshot is the state of a Track without its points, in a form that encoding/gob accepts. It is
// valid until the Track changes.
type Snapshot struct {
	State     state
	Detector  []byte
	ZeroSince map[int64]int64
}

// SaveCheckpoint overwrites out with the state before the revisable points, reusing its buffers. The
// source of the restored Track must have those points.
func (t *Track) SaveCheckpoint(out *Snapshot) {
	checkpoint := t.checkpoint
	if checkpoint == nil {
		checkpoint = &state{}
	}
	t.save(checkpoint, out)
}

// SaveHead is like SaveCheckpoint, but all evaluated points are final in the restored Track.
func (t *Track) SaveHead(out *Snapshot) { t.save(&t.head, out) }

func (t *Track) save(s *state, out *Snapshot) {
	*out = Snapshot{State: *s, Detector: out.Detector[:0], ZeroSince: t.zeroSince}
	if s.detector != nil {
		out.Detector, _ = s.detector.AppendBinary(out.Detector) // never fails
	}
}

// Restore sets the state of a new Track and retains the contents of from.
func (t *Track) Restore(from Snapshot) error {
	t.zeroSince = from.ZeroSince
	if len(from.Detector) == 0 {
		return nil
	}

	s := from.State
	s.detector = detect.New(t.cfg.Kind, t.cfg.Options)
	if err := s.detector.UnmarshalBinary(from.Detector); err != nil {
		return fmt.Errorf("restore detector: %w", err)
	}

	t.checkpoint, t.head = &s, s.clone()
	return nil
}
