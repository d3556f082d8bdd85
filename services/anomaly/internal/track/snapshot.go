package track

import "fmt"

// Snapshot is the state of a Track, in a form that encoding/gob accepts. It is valid until the Track
// changes, and does not refer to the storage.
type Snapshot struct {
	State    state
	Detector []byte
}

// Save overwrites out with the state of t, reusing its buffers. It omits the pending samples of charts.
func (t *Track) Save(out *Snapshot) {
	*out = Snapshot{State: t.state, Detector: out.Detector[:0]}
	if t.detector != nil {
		t.untrim()
		out.Detector, _ = t.detector.AppendBinary(out.Detector) // never fails
	}
}

// Restore sets the state of a new Track and retains the open anomaly of from, which counts as changed.
func (t *Track) Restore(from Snapshot) error {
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

	t.state = from.State
	t.detector = detector
	t.RemoveEnded()
	return nil
}
