package track

import "fmt"

// Snapshot is the state of a Track without its points, in a form that encoding/gob accepts. It is
// valid until the Track changes, and does not refer to the storage.
type Snapshot struct {
	State     summary
	Detector  []byte
	ZeroSince map[int64]int64
}

// SaveCheckpoint overwrites out with the state before the revisable points, reusing its buffers. The
// source of the restored Track must have those points.
func (t *Track) SaveCheckpoint(out *Snapshot) {
	detector := append(out.Detector[:0], t.encodedDetector(&t.checkpoint)...)
	*out = Snapshot{State: t.checkpoint.summary, Detector: detector, ZeroSince: t.zeroSince}
}

// SaveHead is like SaveCheckpoint, but all evaluated points are final in the restored Track.
func (t *Track) SaveHead(out *Snapshot) {
	*out = Snapshot{State: t.head.summary, Detector: out.Detector[:0], ZeroSince: t.zeroSince}
	if t.head.detector != nil {
		t.untrim(&t.head)
		out.Detector, _ = t.head.detector.AppendBinary(out.Detector) // never fails
	}
}

// Restore sets the state of a new Track and retains the anomalies and ZeroSince of from.
func (t *Track) Restore(from Snapshot) error {
	t.zeroSince = from.ZeroSince
	if len(from.Detector) == 0 {
		return nil
	}

	detector := t.cfg.takeSpare()
	if detector == nil {
		detector = t.cfg.newDetector()
	}
	if err := detector.UnmarshalBinary(from.Detector); err != nil {
		return fmt.Errorf("restore detector: %w", err)
	}

	t.head = state{summary: from.State, detector: detector}
	t.checkpoint = t.newCheckpoint(&t.head)
	return nil
}
