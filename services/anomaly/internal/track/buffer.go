package track

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// Points holds points, oldest first.
type Points []detect.Point

// After returns the points after a time.
func (points Points) After(at int64) Points {
	i, _ := slices.BinarySearchFunc(points, at+1, func(p detect.Point, at int64) int { return cmp.Compare(p.At, at) })
	return points[i:]
}

// Buffer is the Source of one Track whose points are at the ends of windows and are not cumulative.
// It takes about 11 bytes per point. The zero value is empty. Fields are exported for encoding/gob.
type Buffer struct {
	// Data holds the points, newest first, because most reads and changes concern the newest ones.
	// Each has its value, weight and exposure, and the number of windows to the preceding point.
	Data   []byte
	Newest int64

	discardedUntil int64
}

// AppendAfter implements Source.
func (b *Buffer) AppendAfter(dst Points, at int64) Points {
	dst, _, _ = b.decode(dst, at)
	return dst
}

// decode appends the points after a time to dst. It also returns their size in bytes and the time of
// the preceding point, which may have been discarded, or 0.
func (b *Buffer) decode(dst Points, at int64) (points Points, size int, preceding int64) {
	r := codec.Reader{Buf: b.Data}
	first := len(dst)
	next := b.Newest
	for next > at && len(r.Buf) > 0 && !r.Failed {
		dst = append(dst, detect.Point{At: next, Value: readFloat(&r), Weight: readFloat(&r), Exposure: readFloat(&r)})
		next -= int64(r.Uvarint()) * step
	}

	slices.Reverse(dst[first:])
	return dst, len(b.Data) - len(r.Buf), next
}

// appendPoints encodes points that follow a point at the time preceding.
func appendPoints(b []byte, points Points, preceding int64) []byte {
	for i, p := range slices.Backward(points) {
		before := preceding
		if i > 0 {
			before = points[i-1].At
		}

		b = appendFloat(b, p.Value)
		b = appendFloat(b, p.Weight)
		b = appendFloat(b, p.Exposure)
		b = binary.AppendUvarint(b, uint64((p.At-before)/step))
	}
	return b
}

// appendFloat encodes f like encoding/gob, in which zero and small integers are short.
func appendFloat(b []byte, f float64) []byte {
	return binary.AppendUvarint(b, bits.ReverseBytes64(math.Float64bits(f)))
}

func readFloat(r *codec.Reader) float64 {
	return math.Float64frombits(bits.ReverseBytes64(r.Uvarint()))
}

// Replace sets the points in [from, to], which must be sorted, and notifies t. It discards the
// points up to t.Final.
func (b *Buffer) Replace(t *Track, from, to int64, points Points) {
	w := t.cfg.Workspace
	b.discard(w, t.Final())
	points = points.After(t.Final())
	old, size, preceding := b.decode(w.points[:0], from-1)

	i, j := 0, len(old)-len(old.After(to))
	for i < j && len(points) > 0 && old[i] == points[0] {
		i++
		points = points[1:]
	}
	if i == j && len(points) == 0 {
		return
	}

	removalInvalidates := i < j && t.head.dependsOn(old[i])
	additionInvalidates := len(points) > 0 && t.head.dependsOn(points[0])
	if removalInvalidates || additionInvalidates {
		t.Invalidate()
	}

	w.points = slices.Replace(old, i, j, points...)
	w.encoded = appendPoints(w.encoded[:0], w.points, preceding)
	if needed := len(b.Data) - size + len(w.encoded); needed > cap(b.Data) {
		b.Data = append(make([]byte, 0, needed+needed/8), b.Data...) // append would add up to 100%
	}

	b.Data = slices.Replace(b.Data, 0, size, w.encoded...)
	b.Newest = preceding
	if n := len(w.points); n > 0 {
		b.Newest = w.points[n-1].At
	}
}

// discard removes the points up to a time and frees their memory.
func (b *Buffer) discard(w *Workspace, until int64) {
	if until <= b.discardedUntil {
		return
	}

	var size int
	w.points, size, _ = b.decode(w.points[:0], until)
	b.Data = slices.Clone(b.Data[:size])
	b.discardedUntil = until
}

// LastBefore returns the time of the latest point before at, or 0. The final points of t are assumed
// to be in consecutive windows.
func (b *Buffer) LastBefore(t *Track, at int64) int64 {
	if _, _, preceding := b.decode(t.cfg.Workspace.points[:0], at-1); t.Final() < preceding && preceding < at {
		return preceding
	}
	return min(t.Final(), at-step)
}

// dependsOn reports whether adding or removing p invalidates s. A sampled point also affects the
// zeros before it.
func (s *state) dependsOn(p detect.Point) bool {
	if p.At <= s.At {
		return true
	}

	sampled := p.Exposure > 0 && p.Exposure < eventtime.Step.Seconds()
	return sampled && s.At > s.Last
}
