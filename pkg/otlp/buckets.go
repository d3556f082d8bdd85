package otlp

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// bucketTotals summarizes the buckets of a histogram data point.
type bucketTotals struct {
	exponential    bool
	counts, bounds int
	// count is the declared count, zero the zero bucket and sum the total of the other buckets.
	count, zero, sum uint64
	// overflow is set if sum exceeds 64 bits.
	overflow bool
	// unrecorded is the NO_RECORDED_VALUE flag.
	unrecorded bool
}

// mismatch returns the inconsistent field and a description, or empty strings. OTLP requires either
// no buckets or one more bucket than bounds, and a count equal to the sum of all buckets, including
// the zero bucket.
func (t bucketTotals) mismatch() (field, text string) {
	sum, carry := bits.Add64(t.sum, t.zero, 0)
	hasBuckets := t.counts != 0 || t.bounds != 0

	switch {
	case t.unrecorded:
		return "", ""
	case !t.exponential && hasBuckets && t.counts != t.bounds+1:
		return "bucket_counts", fmt.Sprintf("%d bucket counts, want %d for %d bounds", t.counts, t.bounds+1, t.bounds)
	case !t.exponential && t.counts == 0:
		return "", ""
	case t.overflow || carry != 0:
		return "count", "sum of bucket counts overflows uint64"
	case sum != t.count:
		return "count", fmt.Sprintf("count is %d, want %d, the sum of its bucket counts", t.count, sum)
	}

	return "", ""
}

func (t *bucketTotals) add(n uint64) {
	var carry uint64
	t.sum, carry = bits.Add64(t.sum, n, 0)
	t.overflow = t.overflow || carry != 0
	t.counts++
}

// sumBuckets reads a well-formed HistogramDataPoint or ExponentialHistogramDataPoint. As in
// protobuf, the last occurrence of a scalar wins and repeated fields are concatenated.
func sumBuckets(b []byte, id schema.MessageID, rng Range) bucketTotals {
	t := bucketTotals{exponential: id == schema.ExponentialPoint}
	for c := wire.NewCursor(b, rng); c.Next(); {
		isBuckets := c.Num == 8 || c.Num == 9 // positive or negative
		switch {
		case c.Num == 4 && c.Type == wire.Fixed64:
			t.count = c.Val
		case c.Num == 10 && c.Type == wire.Varint:
			t.unrecorded = c.Val&1 != 0
		case !t.exponential && c.Num == 6:
			t.addFixed(&c)
		case !t.exponential && c.Num == 7 && c.Type == wire.Fixed64:
			t.bounds++
		case !t.exponential && c.Num == 7 && c.Type == wire.Bytes:
			t.bounds += len(c.Value()) / 8
		case t.exponential && c.Num == 7 && c.Type == wire.Fixed64:
			t.zero = c.Val
		case t.exponential && isBuckets && c.Type == wire.Bytes:
			t.addBuckets(b, c.Range())
		case c.Type == wire.Bytes:
			c.SkipRun() // attributes
		}
	}

	return t
}

// addFixed adds the packed or unpacked bucket counts at c.
func (t *bucketTotals) addFixed(c *wire.Cursor) {
	switch c.Type {
	case wire.Fixed64:
		t.add(c.Val)
	case wire.Bytes:
		for v := c.Value(); len(v) >= 8; v = v[8:] {
			t.add(binary.LittleEndian.Uint64(v))
		}
	}
}

// addBuckets adds the counts of one side of an exponential histogram.
func (t *bucketTotals) addBuckets(b []byte, rng Range) {
	eachNumber(b[rng.Off:rng.Off+rng.Len], 2, wire.Varint, func(n uint64) bool {
		t.add(n)
		return true
	})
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
