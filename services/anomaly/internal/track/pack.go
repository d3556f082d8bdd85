package track

import (
	"encoding/binary"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// trimPeriod is the time for which a packed Track has the bins of its seasonal profiles. It selects
	// 12 of their 216 bins, and costs one read and one write of the storage per period.
	trimPeriod = int64(110 * time.Minute)
	// maxSpareDetectors is enough for a series and the peers that it starts from.
	maxSpareDetectors = 64
)

// CanPack reports whether t is up to date, has no revisable anomalies, and has stored its checkpoints.
func (t *Track) CanPack() bool {
	for i := range t.pending {
		if t.pending[i].unstored != nil {
			return false
		}
	}

	isQuiet := len(t.head.Anomalies) == 0 && len(t.zeroSince) == 0
	return isQuiet && !t.stale && t.checkpoint.unstored == nil
}

// AppendPacked appends the argument of Unpack to b. It requires CanPack. The result has 500 to 750
// bytes and refers to records in the storage, so it is valid until t or an unpacked copy changes.
func (t *Track) AppendPacked(b []byte) []byte {
	if d := t.head.detector; d != nil && d.CanTrim() && t.storeHead() {
		t.head.trimmedUntil = d.LastAt() + trimPeriod
		d.Trim(t.head.trimmedUntil)
	}

	b = t.appendPositions(b)
	if t.head.detector != nil {
		b, _ = t.head.detector.AppendBinary(b) // never fails
	}
	return b
}

// AppendEvicted is like AppendPacked, but moves the detector to the storage. The result has about 50
// bytes, and Unpack must read the storage.
func (t *Track) AppendEvicted(b []byte) []byte {
	if t.head.detector == nil || !t.storeHead() {
		return t.AppendPacked(b)
	}
	return t.appendPositions(b)
}

// storeHead replaces the record in headSlot and reports whether it succeeded.
func (t *Track) storeHead() bool {
	t.untrim(&t.head)

	w := t.cfg.Workspace
	slot := w.put(t.head.detector)
	if slot == 0 {
		return false
	}

	w.free(&t.headSlot)
	t.headSlot = slot
	return true
}

// untrim restores all bins of the seasonal profiles of s.
func (t *Track) untrim(s *state) {
	if s.trimmedUntil == 0 {
		return
	}

	original, _ := t.cfg.decode(t.cfg.Workspace.get(t.headSlot), t.cfg.takeSpare())
	s.detector.Untrim(original)
	s.trimmedUntil = 0
	t.cfg.addSpare(original)
}

// appendPositions appends everything but the detector of the head.
func (t *Track) appendPositions(b []byte) []byte {
	b = t.head.appendTimes(b, 0)
	b = binary.AppendVarint(b, t.watermark-t.head.At)
	b = binary.AppendUvarint(b, uint64(t.revisable))
	b = binary.AppendUvarint(b, uint64(t.headSlot))
	b = binary.AppendVarint(b, t.head.trimmedUntil)

	b = t.checkpoint.appendPacked(b, t.head.First)
	b = binary.AppendUvarint(b, uint64(len(t.pending)))
	for i := range t.pending {
		b = t.pending[i].appendPacked(b, t.head.First)
	}
	return b
}

// Unpack sets the state of a new Track to the result of AppendPacked or AppendEvicted, which it does
// not retain. The Config must be that of the packed Track.
func (t *Track) Unpack(packed []byte) {
	r := codec.Reader{Buf: packed}
	t.head.readTimes(&r, 0)
	t.watermark = t.head.At + r.Varint()
	t.revisable = int(r.Uvarint())
	t.headSlot = uint32(r.Uvarint())
	t.head.trimmedUntil = r.Varint()

	t.checkpoint.readPacked(&r, t.head.First)

	for range r.Uvarint() {
		var c checkpoint
		c.readPacked(&r, t.head.First)
		t.pending = append(t.pending, c)
	}

	switch {
	case len(r.Buf) > 0:
		t.head.detector, _ = t.cfg.decode(r.Buf, t.cfg.takeSpare())
	case t.headSlot != 0:
		t.head.detector, _ = t.cfg.decode(t.cfg.Workspace.get(t.headSlot), t.cfg.takeSpare())
	}
}

// Recycle lets Unpack reuse the memory of t, which must not be used afterward.
func (t *Track) Recycle() {
	if t.head.detector != nil {
		t.cfg.addSpare(t.head.detector)
		t.head.detector = nil
	}
}

func (cfg *Config) addSpare(d *detect.Series) {
	if len(cfg.spare) < maxSpareDetectors {
		cfg.spare = append(cfg.spare, d)
	}
}

// takeSpare returns a detector in an unspecified state, or nil.
func (cfg *Config) takeSpare() *detect.Series {
	n := len(cfg.spare)
	if n == 0 {
		return nil
	}

	d := cfg.spare[n-1]
	cfg.spare = cfg.spare[:n-1]
	return d
}

func (c *checkpoint) appendPacked(b []byte, base int64) []byte {
	b = binary.AppendUvarint(b, uint64(c.slot))
	if c.slot == 0 {
		return b
	}

	b = c.appendTimes(b, base)
	return binary.AppendUvarint(b, uint64(c.pointsAfterDeadline))
}

func (c *checkpoint) readPacked(r *codec.Reader, base int64) {
	c.slot = uint32(r.Uvarint())
	if c.slot == 0 {
		return
	}

	c.readTimes(r, base)
	c.pointsAfterDeadline = int(r.Uvarint())
}

// appendTimes appends s without its anomalies. base is a time that First is often equal to.
func (s *summary) appendTimes(b []byte, base int64) []byte {
	b = binary.AppendVarint(b, s.First-base)
	b = binary.AppendVarint(b, s.Last-s.First)
	b = binary.AppendVarint(b, s.At-s.Last)
	return appendFloat(b, s.Exposure)
}

func (s *summary) readTimes(r *codec.Reader, base int64) {
	s.First = base + r.Varint()
	s.Last = s.First + r.Varint()
	s.At = s.Last + r.Varint()
	s.Exposure = readFloat(r)
}
