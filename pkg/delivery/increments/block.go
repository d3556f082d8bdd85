package increments

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// An element of AddIncrementsRequest.blocks is an S2 block of series. A series is its length-prefixed
// labels, followed by items that each start with one of these bytes. Times are varints, and floats are
// encoded by codec.AppendFloat.
const (
	itemEnd       = iota // ends the series
	itemCounter          // time, count
	itemHistogram        // time, count, sum, zero count; then a count and an index delta per bucket, and a zero count
	itemExemplar         // time, value, trace ID, span ID
)

const (
	blocksField = 6
	// A block ends after the series with which it reaches blockBytes.
	blockBytes = 64 << 10
	// maxBlockBytes limits the memory that a malformed request can claim.
	maxBlockBytes = 4 * maxEntryBytes
)

// ErrMalformed reports a block that cannot be decoded.
var ErrMalformed = errors.New("block of increments is malformed")

// encoder builds encoded requests, reusing its buffers.
type encoder struct {
	request, block, compressed []byte
	// The current series starts at seriesStart in block, and its items at itemsStart.
	seriesStart, itemsStart int
	buckets                 exphist.Histogram[float64] // for appendHistogram
}

func (e *encoder) beginSeries(labels string) {
	e.seriesStart = len(e.block)
	e.block = codec.AppendBytes(e.block, labels)
	e.itemsStart = len(e.block)
}

func (e *encoder) appendItem(item byte, at int64, value float64) {
	e.block = append(e.block, item)
	e.block = binary.AppendVarint(e.block, at)
	e.block = codec.AppendFloat(e.block, value)
}

func (e *encoder) appendCounter(at int64, count float64) { e.appendItem(itemCounter, at, count) }

func (e *encoder) appendHistogram(at int64, count, sum float64) {
	e.appendItem(itemHistogram, at, count)
	b := codec.AppendFloat(e.block, sum)
	b = codec.AppendFloat(b, e.buckets.Zero)

	previous := 0
	for i, n := range e.buckets.Buckets {
		if n != 0 {
			// Prometheus numbers a bucket by its upper bound, and exphist by its lower bound.
			index := e.buckets.First + i + 1
			b = codec.AppendFloat(b, n)
			b = binary.AppendVarint(b, int64(index-previous))
			previous = index
		}
	}

	e.block = codec.AppendFloat(b, 0)
}

func (e *encoder) appendExemplar(x *Exemplar) {
	e.appendItem(itemExemplar, x.Time, x.Value)
	e.block = append(e.block, x.Trace[:]...)
	e.block = append(e.block, x.Span[:]...)
}

// endSeries omits a series without items.
func (e *encoder) endSeries() {
	if len(e.block) == e.itemsStart {
		e.block = e.block[:e.seriesStart]
		return
	}

	e.block = append(e.block, itemEnd)
	if len(e.block) >= blockBytes {
		e.endBlock()
	}
}

func (e *encoder) endBlock() {
	if len(e.block) == 0 {
		return
	}

	e.compressed = s2.Encode(e.compressed[:cap(e.compressed)], e.block)
	e.request = protowire.AppendTag(e.request, blocksField, protowire.BytesType)
	e.request = protowire.AppendBytes(e.request, e.compressed)
	e.block = e.block[:0]
}

// finish returns the request, which is empty if it has no series, and starts the next one.
func (e *encoder) finish() []byte {
	e.endBlock()
	request := slices.Clone(e.request)
	e.request = e.request[:0]
	return request
}

// Decoder reads the series of requests, reusing its buffers. The zero value is ready to use. It is not
// safe for concurrent use.
type Decoder struct {
	block  []byte
	update anomalyv1.SeriesUpdate
	// The elements of update are taken from the start of these.
	increments []*reusedIncrement
	exemplars  []*anomalyv1.SpanExemplar
}

type reusedIncrement struct {
	increment    anomalyv1.Increment
	distribution anomalyv1.Distribution
}

// Each calls visit for each series of a request. The argument is valid only during the call. Each skips
// the rest of a malformed block, and then returns ErrMalformed after the other blocks.
func (d *Decoder) Each(in *anomalyv1.AddIncrementsRequest, visit func(*anomalyv1.SeriesUpdate)) (err error) {
	for _, update := range in.GetSeries() {
		visit(update)
	}

	for _, block := range in.GetBlocks() {
		if !d.visitBlock(block, visit) {
			err = ErrMalformed
		}
	}

	if cap(d.block) > 4*blockBytes {
		*d = Decoder{}
	}
	return err
}

func (d *Decoder) visitBlock(compressed []byte, visit func(*anomalyv1.SeriesUpdate)) bool {
	size, err := s2.DecodedLen(compressed)
	if err != nil || size > maxBlockBytes {
		return false
	}

	d.block = slices.Grow(d.block[:0], size)
	block, err := s2.Decode(d.block, compressed)
	if err != nil {
		return false
	}

	for r := (codec.Reader{Buf: block}); len(r.Buf) > 0; {
		if d.readSeries(&r); r.Failed {
			return false
		}
		visit(&d.update)
	}
	return true
}

func (d *Decoder) readSeries(r *codec.Reader) {
	u := &d.update
	u.Labels = r.Bytes()
	u.Increments = u.Increments[:0]
	u.Exemplars = u.Exemplars[:0]

	for item := r.Byte(); item != itemEnd && !r.Failed; item = r.Byte() {
		switch item {
		case itemCounter:
			d.readIncrement(r)
		case itemHistogram:
			d.readIncrement(r).readDistribution(r)
		case itemExemplar:
			d.readExemplar(r)
		default:
			r.Failed = true
		}
	}
}

func (d *Decoder) readIncrement(r *codec.Reader) *reusedIncrement {
	n := len(d.update.Increments)
	if n == len(d.increments) {
		d.increments = append(d.increments, new(reusedIncrement))
	}

	out := &d.increments[n].increment
	out.Time = r.Varint()
	out.Count = r.Float()
	out.Distribution = nil
	d.update.Increments = append(d.update.Increments, out)
	return d.increments[n]
}

func (i *reusedIncrement) readDistribution(r *codec.Reader) {
	out := &i.distribution
	out.Sum = r.Float()
	out.ZeroCount = r.Float()
	out.BucketIndexes = out.BucketIndexes[:0]
	out.BucketCounts = out.BucketCounts[:0]

	var index int32
	for count := r.Float(); count != 0; count = r.Float() {
		index += int32(r.Varint())
		out.BucketIndexes = append(out.BucketIndexes, index)
		out.BucketCounts = append(out.BucketCounts, count)
	}

	i.increment.Distribution = out
}

func (d *Decoder) readExemplar(r *codec.Reader) {
	n := len(d.update.Exemplars)
	if n == len(d.exemplars) {
		d.exemplars = append(d.exemplars, new(anomalyv1.SpanExemplar))
	}

	out := d.exemplars[n]
	out.Time = r.Varint()
	out.Value = r.Float()
	out.TraceId = r.Next(uint64(len(id.Trace{})))
	out.SpanId = r.Next(uint64(len(id.Span{})))
	d.update.Exemplars = append(d.update.Exemplars, out)
}
