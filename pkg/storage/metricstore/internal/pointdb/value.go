package pointdb

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// ErrCorrupt reports a row that cannot be decoded.
var ErrCorrupt = errors.New("corrupt metric row")

// Value is a float, or an exponential histogram if H is set.
type Value struct {
	F float64
	H *histogram.FloatHistogram
}

// Add adds o to v without retaining o.
func (v *Value) Add(o Value) {
	v.F += o.F
	switch {
	case o.H == nil:
	case v.H == nil:
		v.H = o.H.Copy()
	default:
		_, _, _, _ = v.H.Add(o.H) // fails only for custom buckets
	}
}

// Zero returns the zero value of v's type.
func (v Value) Zero() Value {
	if v.H == nil {
		return Value{}
	}
	return Value{H: &histogram.FloatHistogram{Schema: v.H.Schema, ZeroThreshold: v.H.ZeroThreshold}}
}

// Count returns the float or the number of observations.
func (v Value) Count() float64 {
	if v.H != nil {
		return v.H.Count
	}
	return v.F
}

// Equal reports whether v and o are the same, treating NaN as equal to itself.
func (v Value) Equal(o Value) bool {
	if v.H == nil || o.H == nil {
		return v.H == o.H && math.Float64bits(v.F) == math.Float64bits(o.F)
	}
	return v.H.Copy().Compact(0).Equals(o.H.Copy().Compact(0))
}

// Append appends the encoding of v to b.
func (v Value) Append(b []byte) []byte {
	b = AppendFloat(b, v.Count())
	if h := v.H; h != nil {
		b = binary.AppendVarint(b, int64(h.Schema))
		b = AppendFloat(AppendFloat(AppendFloat(b, h.Sum), h.ZeroCount), h.ZeroThreshold)
		b = appendBuckets(b, h.PositiveSpans, h.PositiveBuckets)
		b = appendBuckets(b, h.NegativeSpans, h.NegativeBuckets)
	}
	return b
}

// appendRow encodes a row. age is the distance from the time in its key back to its other time.
func appendRow(b []byte, age int64, v Value) []byte {
	return v.Append(binary.AppendVarint(b, age))
}

// decodeRow reverses appendRow. A histogram is decoded into h.
func decodeRow(b []byte, h *histogram.FloatHistogram) (age int64, v Value, err error) {
	r := codec.Reader{Buf: b}
	age, v = r.Varint(), ReadValue(&r, h)
	if r.Failed {
		return 0, Value{}, ErrCorrupt
	}
	return age, v, nil
}

// ReadValue reverses Value.Append for a value at the end of r. A histogram is decoded into h.
func ReadValue(r *codec.Reader, h *histogram.FloatHistogram) Value {
	f := ReadFloat(r)
	if len(r.Buf) == 0 {
		return Value{F: f}
	}

	h.Count, h.Schema = f, int32(r.Varint())
	h.Sum = ReadFloat(r)
	h.ZeroCount = ReadFloat(r)
	h.ZeroThreshold = ReadFloat(r)
	h.PositiveSpans, h.PositiveBuckets = readBuckets(r, h.PositiveSpans[:0], h.PositiveBuckets[:0])
	h.NegativeSpans, h.NegativeBuckets = readBuckets(r, h.NegativeSpans[:0], h.NegativeBuckets[:0])
	return Value{H: h}
}

func appendBuckets(b []byte, spans []histogram.Span, counts []float64) []byte {
	b = binary.AppendUvarint(b, uint64(len(spans)))
	for _, s := range spans {
		b = binary.AppendUvarint(binary.AppendVarint(b, int64(s.Offset)), uint64(s.Length))
		for _, c := range counts[:s.Length] {
			b = AppendFloat(b, c)
		}

		counts = counts[s.Length:]
	}
	return b
}

func readBuckets(r *codec.Reader, spans []histogram.Span, counts []float64) ([]histogram.Span, []float64) {
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		s := histogram.Span{Offset: int32(r.Varint()), Length: uint32(r.Uvarint())}
		spans = append(spans, s)
		for i := s.Length; i > 0 && !r.Failed; i-- {
			counts = append(counts, ReadFloat(r))
		}
	}
	return spans, counts
}

// AppendFloat encodes f exactly. A non-negative integer is a varint of f+1, and any other value is
// a zero byte followed by its bits.
func AppendFloat(b []byte, f float64) []byte {
	if !math.Signbit(f) && f < 1<<53 && f == math.Trunc(f) {
		return binary.AppendUvarint(b, uint64(f)+1)
	}
	return binary.BigEndian.AppendUint64(append(b, 0), math.Float64bits(f))
}

// ReadFloat reverses AppendFloat.
func ReadFloat(r *codec.Reader) float64 {
	if n := r.Uvarint(); n > 0 {
		return float64(n - 1)
	}
	if b := r.Next(8); !r.Failed {
		return math.Float64frombits(binary.BigEndian.Uint64(b))
	}
	return 0
}
