package otlp

import (
	"encoding/binary"
	"iter"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// MinMax returns the minimum and maximum of a histogram or exponential histogram. Either may be
// unset.
func (m *Metrics) MinMax(p *Point) (low, high Number) {
	at := m.layoutOf(p)
	for c := wire.NewCursor(m.Bytes, p.Raw); c.Next(); {
		switch {
		case c.Type != wire.Fixed64:
		case c.Num == at.low:
			low = Number{c.Val, ValueDouble}
		case c.Num == at.high:
			high = Number{c.Val, ValueDouble}
		}
	}
	return low, high
}

// BucketCounts yields the counts of the buckets of a histogram.
func (m *Metrics) BucketCounts(p *Point) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if m.Metrics[p.Metric].Kind == MetricHistogram {
			eachNumber(m.BytesOf(p.Raw), 6, wire.Fixed64, yield)
		}
	}
}

// Bounds yields the explicit bucket bounds of a histogram.
func (m *Metrics) Bounds(p *Point) iter.Seq[float64] {
	return func(yield func(float64) bool) {
		if m.Metrics[p.Metric].Kind == MetricHistogram {
			eachNumber(m.BytesOf(p.Raw), 7, wire.Fixed64, func(bits uint64) bool { return yield(math.Float64frombits(bits)) })
		}
	}
}

// Exponential is a view of the buckets of an exponential histogram point. The bucket with index i
// covers (b^i, b^(i+1)], where b = 2^(2^-Scale).
type Exponential struct {
	Scale int32
	// ZeroCount is the number of values whose magnitude is at most ZeroThreshold.
	ZeroCount     uint64
	ZeroThreshold float64
	// Negative values are bucketed by absolute value.
	Positive, Negative Buckets
}

// Buckets is one side of an exponential histogram.
type Buckets struct {
	// Offset is the index of the first bucket.
	Offset int32

	point []byte
	side  uint32 // field number within point
}

// Exponential returns the buckets of p, or the zero value if p is of another kind.
func (m *Metrics) Exponential(p *Point) (e Exponential) {
	if m.Metrics[p.Metric].Kind != MetricExponential {
		return e
	}
	b := m.BytesOf(p.Raw)
	e.Positive, e.Negative = Buckets{point: b, side: 8}, Buckets{point: b, side: 9}
	for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 6<<3 | wire.Varint:
			e.Scale = zigzag(c.Val)
		case 7<<3 | wire.Fixed64:
			e.ZeroCount = c.Val
		case 8<<3 | wire.Bytes:
			e.Positive.readOffset(c.Value())
		case 9<<3 | wire.Bytes:
			e.Negative.readOffset(c.Value())
		case 14<<3 | wire.Fixed64:
			e.ZeroThreshold = math.Float64frombits(c.Val)
		}
	}
	return e
}

func (s *Buckets) readOffset(b []byte) {
	for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
		if c.Num == 1 && c.Type == wire.Varint {
			s.Offset = zigzag(c.Val)
		}
	}
}

// Counts yields the bucket counts, starting at index Offset.
func (s Buckets) Counts() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for c := (wire.Cursor{Buf: s.point, End: len(s.point)}); c.Next(); {
			if c.Num == s.side && c.Type == wire.Bytes && !eachNumber(c.Value(), 2, wire.Varint, yield) {
				return
			}
		}
	}
}

// Quantiles yields the quantiles (0 to 1) of a summary and their values.
func (m *Metrics) Quantiles(p *Point) iter.Seq2[float64, float64] {
	return func(yield func(quantile, value float64) bool) {
		if m.Metrics[p.Metric].Kind != MetricSummary {
			return
		}
		for c := wire.NewCursor(m.Bytes, p.Raw); c.Next(); {
			if c.Num != 6 || c.Type != wire.Bytes {
				continue
			}
			var at [3]uint64
			for q := wire.NewCursor(m.Bytes, c.Range()); q.Next(); {
				if (q.Num == 1 || q.Num == 2) && q.Type == wire.Fixed64 {
					at[q.Num] = q.Val
				}
			}
			if !yield(math.Float64frombits(at[1]), math.Float64frombits(at[2])) {
				return
			}
		}
	}
}

// Exemplar is a view of an OTLP exemplar.
type Exemplar struct {
	// Trace and Span are zero if absent or of the wrong length.
	Trace id.Trace
	Span  id.Span
	// Time is in Unix nanoseconds.
	Time  uint64
	Value Number
	// Raw is the Exemplar message.
	Raw Range
}

// Exemplars yields the exemplars of a point.
func (m *Metrics) Exemplars(p *Point) iter.Seq[Exemplar] {
	return func(yield func(Exemplar) bool) {
		num := m.layoutOf(p).exemplars
		for c := wire.NewCursor(m.Bytes, p.Raw); c.Next(); {
			if c.Num == num && c.Type == wire.Bytes && !yield(m.exemplar(c.Range())) {
				return
			}
		}
	}
}

func (m *Metrics) exemplar(at Range) Exemplar {
	e := Exemplar{Raw: at}
	for c := wire.NewCursor(m.Bytes, at); c.Next(); {
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 2<<3 | wire.Fixed64:
			e.Time = c.Val
		case 3<<3 | wire.Fixed64:
			e.Value = Number{c.Val, ValueDouble}
		case 4<<3 | wire.Bytes:
			copyID(e.Span[:], c.Value())
		case 5<<3 | wire.Bytes:
			copyID(e.Trace[:], c.Value())
		case 6<<3 | wire.Fixed64:
			e.Value = Number{c.Val, ValueInt}
		}
	}
	return e
}

// ExemplarAttrs yields the filtered attributes of an exemplar. The keys alias m.Bytes.
func (m *Metrics) ExemplarAttrs(e *Exemplar) iter.Seq2[[]byte, Value] {
	return attrs(m.Bytes, e.Raw, 7)
}

// eachNumber calls yield for each element of the repeated field num in b, packed or not. It returns
// false if yield does.
func eachNumber(b []byte, num uint32, wireType uint8, yield func(uint64) bool) bool {
	for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
		switch {
		case c.Num != num:
		case c.Type == wireType:
			if !yield(c.Val) {
				return false
			}
		case c.Type == wire.Bytes:
			for v := c.Value(); len(v) > 0; {
				x, n := consumeNumber(v, wireType)
				if n < 0 || !yield(x) {
					return n < 0
				}
				v = v[n:]
			}
		}
	}
	return true
}

// consumeNumber returns the first element of a packed list and its size, which is negative on
// error.
func consumeNumber(b []byte, wireType uint8) (uint64, int) {
	if wireType == wire.Varint {
		return wire.Uvarint(b, 0)
	}
	if len(b) < 8 {
		return 0, -1
	}
	return binary.LittleEndian.Uint64(b), 8
}

// zigzag reads a sint32.
func zigzag(v uint64) int32 { return int32(protowire.DecodeZigZag(v & math.MaxUint32)) }
