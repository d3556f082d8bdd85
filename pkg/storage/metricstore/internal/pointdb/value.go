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

// round rounds the float or the sum to 1e-9, which makes the addition of durations in seconds associative.
func (v *Value) round() {
	v.F = math.Round(v.F*1e9) / 1e9
	if v.H != nil {
		v.H.Sum = math.Round(v.H.Sum*1e9) / 1e9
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
	b = codec.AppendFloat(b, v.Count())
	if h := v.H; h != nil {
		b = binary.AppendVarint(b, int64(h.Schema))
		b = codec.AppendFloat(b, h.Sum)
		b = codec.AppendFloat(b, h.ZeroCount)
		b = codec.AppendFloat(b, h.ZeroThreshold)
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
	v := readWithoutBuckets(r, h)
	if v.H != nil {
		h.ZeroCount = r.Float()
		h.ZeroThreshold = r.Float()
		h.PositiveSpans, h.PositiveBuckets = readBuckets(r, h.PositiveSpans, h.PositiveBuckets)
		h.NegativeSpans, h.NegativeBuckets = readBuckets(r, h.NegativeSpans, h.NegativeBuckets)
	}
	return v
}

// readWithoutBuckets is like ReadValue, but decodes only the count and the sum of a histogram.
func readWithoutBuckets(r *codec.Reader, h *histogram.FloatHistogram) Value {
	f := r.Float()
	if len(r.Buf) == 0 {
		return Value{F: f}
	}

	h.Count, h.Schema = f, int32(r.Varint())
	h.Sum = r.Float()
	h.ZeroCount, h.ZeroThreshold = 0, 0
	h.PositiveSpans, h.PositiveBuckets = h.PositiveSpans[:0], h.PositiveBuckets[:0]
	h.NegativeSpans, h.NegativeBuckets = h.NegativeSpans[:0], h.NegativeBuckets[:0]
	return Value{H: h}
}

func appendBuckets(b []byte, spans []histogram.Span, counts []float64) []byte {
	b = binary.AppendUvarint(b, uint64(len(spans)))
	for _, s := range spans {
		b = binary.AppendUvarint(binary.AppendVarint(b, int64(s.Offset)), uint64(s.Length))
		for _, c := range counts[:s.Length] {
			b = codec.AppendFloat(b, c)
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
			counts = append(counts, r.Float())
		}
	}
	return spans, counts
}
