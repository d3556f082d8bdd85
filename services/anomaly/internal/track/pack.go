package track

import (
	"encoding/binary"
	"math"
	"math/bits"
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

// CanPack reports whether t has no anomalies.
func (t *Track) CanPack() bool { return len(t.state.Anomalies) == 0 }

// AppendPacked appends the argument of Unpack to b. It requires CanPack. The result has 250 to 750
// bytes and refers to a record in the storage, so it is valid until t or an unpacked copy changes.
func (t *Track) AppendPacked(b []byte) []byte {
	if d := t.detector; d != nil && d.CanTrim() && t.storeDetector() {
		t.trimmedUntil = d.LastAt() + trimPeriod
		d.Trim(t.trimmedUntil)
	}

	b = t.appendPositions(b)
	if t.detector != nil {
		b = t.detector.AppendCompact(b)
	}
	return b
}

// AppendEvicted is like AppendPacked, but moves the detector to the storage. The result has about 25
// bytes, and Unpack must read the storage.
func (t *Track) AppendEvicted(b []byte) []byte {
	if t.detector == nil || !t.storeDetector() {
		return t.AppendPacked(b)
	}
	return t.appendPositions(b)
}

// storeDetector replaces the record in the slot and reports whether it succeeded.
func (t *Track) storeDetector() bool {
	t.untrim()

	w := t.cfg.Workspace
	slot := w.put(t.detector)
	if slot == 0 {
		return false
	}

	w.free(&t.slot)
	t.slot = slot
	return true
}

// untrim restores all bins of the seasonal profiles.
func (t *Track) untrim() {
	if t.trimmedUntil == 0 {
		return
	}

	original := t.cfg.decode(t.cfg.Workspace.get(t.slot), t.cfg.takeSpare())
	t.detector.Untrim(original)
	t.trimmedUntil = 0
	t.cfg.addSpare(original)
}

// appendPositions appends everything but the detector.
func (t *Track) appendPositions(b []byte) []byte {
	s := &t.state
	b = binary.AppendVarint(b, s.First)
	b = binary.AppendVarint(b, s.Last-s.First)
	b = binary.AppendVarint(b, s.At-s.Last)
	b = binary.AppendUvarint(b, bits.ReverseBytes64(math.Float64bits(s.Exposure))) // short for zero and small integers
	b = binary.AppendUvarint(b, uint64(t.slot))
	return binary.AppendVarint(b, t.trimmedUntil)
}

// Unpack sets the state of a new Track to the result of AppendPacked or AppendEvicted, which it does
// not retain. It requires the Config of the packed Track.
func (t *Track) Unpack(packed []byte) {
	r := codec.Reader{Buf: packed}
	s := &t.state
	s.First = r.Varint()
	s.Last = s.First + r.Varint()
	s.At = s.Last + r.Varint()
	s.Exposure = math.Float64frombits(bits.ReverseBytes64(r.Uvarint()))
	t.slot = uint32(r.Uvarint())
	t.trimmedUntil = r.Varint()

	switch {
	case len(r.Buf) > 0:
		t.detector = t.cfg.decode(r.Buf, t.cfg.takeSpare())
	case t.slot != 0:
		t.detector = t.cfg.decode(t.cfg.Workspace.get(t.slot), t.cfg.takeSpare())
	}
}

// Recycle lets Unpack reuse the memory of t, which must not be used afterward.
func (t *Track) Recycle() {
	if t.detector != nil {
		t.cfg.addSpare(t.detector)
		t.detector = nil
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
