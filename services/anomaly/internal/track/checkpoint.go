package track

import "github.com/triflow/triflow/pkg/anomaly/detect"

// checkpoint is an earlier state, whose detector is in the storage. The zero value is the empty state.
type checkpoint struct {
	summary
	slot     uint32
	unstored []byte // the detector, if it could not be written
	// pointsAfterDeadline counts the points more than eventtime.MaxLateness after a pending checkpoint.
	pointsAfterDeadline int
}

func (c *checkpoint) isEmpty() bool { return c.slot == 0 && c.unstored == nil }

// newCheckpoint returns a copy of s, which must have a detector. The caller must free its slot.
func (t *Track) newCheckpoint(s *state) checkpoint {
	t.untrim(s)

	c := checkpoint{summary: s.clone(), slot: t.cfg.Workspace.put(s.detector)}
	if c.slot == 0 {
		c.unstored, _ = s.detector.AppendBinary(nil) // never fails
	}
	return c
}

// encodedDetector returns the detector of c, which is valid until the next read of the storage. It
// returns nil if c is empty or cannot be read.
func (t *Track) encodedDetector(c *checkpoint) []byte {
	if c.slot == 0 {
		return c.unstored
	}
	return t.cfg.Workspace.get(c.slot)
}

// load returns the state of c, in the memory of reused unless that is nil.
func (t *Track) load(c *checkpoint, reused *detect.Series) state {
	if c.isEmpty() {
		return state{}
	}

	detector, ok := t.cfg.decode(t.encodedDetector(c), reused)
	s := state{summary: c.clone(), detector: detector}
	if !ok && s.isOpen() { // the new detector would never end the anomaly
		open := &s.Anomalies[len(s.Anomalies)-1]
		open.End = s.At
		open.EndDetect = s.At
	}
	return s
}

func (t *Track) freeAll(checkpoints []checkpoint) {
	for i := range checkpoints {
		t.cfg.Workspace.free(&checkpoints[i].slot)
	}
}

// rewind returns to the final checkpoint.
func (t *Track) rewind() {
	t.freeAll(t.pending)
	t.cfg.Workspace.free(&t.headSlot)

	t.head = t.load(&t.checkpoint, t.head.detector)
	t.pending = nil
	t.revisable = 0
	t.stale = false
}

// Release deletes the records of t from the storage. Afterward, t must not be advanced or charted.
func (t *Track) Release() {
	t.freeAll(t.pending)
	t.cfg.Workspace.free(&t.checkpoint.slot)
	t.cfg.Workspace.free(&t.headSlot)
}
