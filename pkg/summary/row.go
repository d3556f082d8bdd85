package summary

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// Scale is the scale of all histograms. Each bucket is 19% wider than the previous one.
	Scale = 2
	// StallTime is the self time from which a span is also counted as Stalled.
	StallTime = 10 * time.Second
	// HangTime and DeliveryTime define the measures Hanging and Delivery.
	HangTime     = 5 * time.Second
	DeliveryTime = 10 * time.Second
	// maxBucket exceeds the magnitude of the bucket of any duration.
	maxBucket = 64 << Scale
	// maxDecodedBytes limits the memory that malformed data can claim.
	maxDecodedBytes = 256 << 20
)

// ErrMalformed reports data that cannot be decoded.
var ErrMalformed = errors.New("summary is malformed")

// Range is the event-time range (Start, End].
type Range struct{ Start, End int64 }

// Duration returns the length of r.
func (r Range) Duration() time.Duration { return time.Duration(r.End-r.Start) * time.Millisecond }

// Contains reports whether a time is in r.
func (r Range) Contains(t int64) bool { return r.Start < t && t <= r.End }

// Ranges lists ranges in increasing order, without overlaps.
type Ranges []Range

// Duration returns the total length of the ranges.
func (rs Ranges) Duration() (total time.Duration) {
	for _, r := range rs {
		total += r.Duration()
	}

	return total
}

// Contains reports whether a time is in one of the ranges.
func (rs Ranges) Contains(t int64) bool {
	for _, r := range rs {
		if r.Contains(t) {
			return true
		}
	}

	return false
}

// Counts holds the observations of some keys in some windows.
type Counts struct {
	// Count and Seconds are weighted by upstream sampling.
	Count, Seconds float64
	Histogram      exphist.Histogram[float64]
	// First and Last are the first and last window with observations.
	First, Last int64
	// Slots has a bit for each 64th of the merged ranges in which a window with observations ends.
	Slots uint64
}

// Add adds the observations of o, which must come from the same ranges.
func (c *Counts) Add(o *Counts) {
	if o.Count == 0 {
		return
	}
	if c.First == 0 || o.First < c.First {
		c.First = o.First
	}

	c.Count += o.Count
	c.Seconds += o.Seconds
	c.Last = max(c.Last, o.Last)
	c.Slots |= o.Slots
	c.Histogram.Scale = Scale
	c.Histogram.Merge(&o.Histogram)
}

// Mean returns the mean in seconds, or 0 without observations.
func (c *Counts) Mean() float64 {
	if c.Count == 0 {
		return 0
	}

	return c.Seconds / c.Count
}

// Quantile estimates a quantile in seconds, within 9%.
func (c *Counts) Quantile(q float64) float64 { return c.Histogram.AtRank(q*c.Count) / 1e9 }

// Buckets yields the geometric center in seconds and the count of each bucket.
func (c *Counts) Buckets(yield func(seconds, count float64) bool) {
	for i, count := range c.Histogram.Buckets {
		if count > 0 && !yield(math.Exp2((float64(c.Histogram.First+i)+0.5)/(1<<Scale)), count) {
			return
		}
	}
}

// ActiveSlots returns the number of slots with observations. It distinguishes steady work from a burst.
func (c *Counts) ActiveSlots() int { return bits.OnesCount64(c.Slots) }

// Row holds the observations of one key.
type Row struct {
	Key
	Counts
	// Traces has examples. A row of successful spans has the trace of one slow span. Other rows have the
	// lowest trace IDs among the lowest of each block, so the rows of the same traces tend to have the same
	// examples (Broder, "On the resemblance and containment of documents", 1997).
	Traces []id.Trace
	// Peaks lists the windows whose mean is well above the means of all earlier peaks. They show when a slowdown began.
	Peaks []Peak
}

// Peak is the mean time of the observations of one window.
type Peak struct {
	Window  int64
	Seconds float64
}

// Totals describes the health of a tenant in one window.
type Totals struct {
	Window                int64
	Entries, EntrySeconds float64
	// Errors counts rejected and failed origins, and error logs.
	Errors float64
	// Stalled counts the observations of the measure Stalled.
	Stalled float64
}

// Add adds the counts of o.
func (t *Totals) Add(o Totals) {
	t.Entries += o.Entries
	t.EntrySeconds += o.EntrySeconds
	t.Errors += o.Errors
	t.Stalled += o.Stalled
}

// EncodeRows returns the compressed encoding of rows.
func EncodeRows(rows []*Row) []byte {
	var b, key []byte

	for _, r := range rows {
		key = r.append(key[:0])
		b = codec.AppendBytes(b, key)
		b = codec.AppendFloat(b, r.Seconds)
		b = appendBuckets(b, &r.Histogram)
		b = binary.AppendVarint(b, r.First)
		b = binary.AppendVarint(b, r.Last)
		b = binary.AppendUvarint(b, r.Slots)
		b = binary.AppendUvarint(b, uint64(len(r.Traces)))

		for _, t := range r.Traces {
			b = append(b, t[:]...)
		}

		b = binary.AppendUvarint(b, uint64(len(r.Peaks)))
		for _, p := range r.Peaks {
			b = codec.AppendFloat(binary.AppendVarint(b, p.Window-r.First), p.Seconds)
		}
	}

	return s2.Encode(nil, b)
}

// DecodeRows reverses EncodeRows. It returns ErrMalformed for other data.
func DecodeRows(data []byte) (rows []*Row, err error) {
	r := decompress(data)

	for len(r.Buf) > 0 && !r.Failed {
		key, ok := parseKey(string(r.Bytes()))
		if !ok {
			return nil, ErrMalformed
		}

		row := &Row{Key: key}
		row.Seconds = r.Float()
		row.Count = readBuckets(&r, &row.Histogram)
		row.First = r.Varint()
		row.Last = r.Varint()
		row.Slots = r.Uvarint()

		row.Traces = make([]id.Trace, min(r.Uvarint(), maxExamples))
		for i := range row.Traces {
			copy(row.Traces[i][:], r.Next(traceBytes))
		}

		for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
			row.Peaks = append(row.Peaks, Peak{Window: row.First + r.Varint(), Seconds: r.Float()})
		}

		rows = append(rows, row)
	}

	if r.Failed {
		return nil, ErrMalformed
	}

	return rows, nil
}

func decompress(data []byte) codec.Reader {
	if n, err := s2.DecodedLen(data); err != nil || n > maxDecodedBytes {
		return codec.Reader{Failed: true}
	}

	decoded, err := s2.Decode(nil, data)

	return codec.Reader{Buf: decoded, Failed: err != nil}
}

// appendSigned encodes a number exactly. Small integers of either sign take one byte.
func appendSigned(b []byte, f float64) []byte {
	if math.Abs(f) < 1<<53 && f == math.Trunc(f) {
		return binary.AppendVarint(b, int64(f)<<1)
	}

	return codec.AppendFloat(binary.AppendVarint(b, 1), f)
}

func readSigned(r *codec.Reader) float64 {
	n := r.Varint()
	if n == 1 {
		return r.Float()
	}

	return float64(n >> 1)
}

// appendBuckets appends the count and the index of each bucket that is not empty, and then a zero count.
func appendBuckets(b []byte, h *exphist.Histogram[float64]) []byte {
	for i, count := range h.Buckets {
		if count != 0 {
			b = binary.AppendVarint(appendSigned(b, count), int64(h.First+i))
		}
	}

	return appendSigned(b, 0)
}

// readBuckets adds the output of appendBuckets to h, and returns the sum of its counts.
func readBuckets(r *codec.Reader, h *exphist.Histogram[float64]) (total float64) {
	h.Scale = Scale

	for count := readSigned(r); count != 0; count = readSigned(r) {
		h.AddBucket(int(min(max(r.Varint(), -maxBucket), maxBucket)), count)
		total += count
	}

	return total
}

// skipBuckets consumes the output of appendBuckets.
func skipBuckets(r *codec.Reader) {
	for readSigned(r) != 0 {
		r.Varint()
	}
}
