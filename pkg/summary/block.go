package summary

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// keyBlockBytes is the size before compression at which a block of keys ends.
	keyBlockBytes = 256 << 10
	traceBytes    = uint64(len(id.Trace{}))
)

// Block holds keys or rows of one writer.
//
// A block of keys is compressed with S2. It has the ID of its dictionary, the number of its first key, and
// the length-prefixed keys.
//
// A block of rows has its Totals, the ID of its dictionary, its length-prefixed trace IDs, and the rows.
// Each row is the number of its key, the index of its trace ID, its sum in microseconds, and its buckets.
type Block struct {
	Tenant    string
	Partition int64
	// Window is 0 for a block of keys.
	Window int64
	Data   []byte
	// Sequence is that of the flush. Only the store sets it.
	Sequence uint64
}

// appendKeyBlocks appends the unsent keys of the dictionary of w.
func appendKeyBlocks(blocks []Block, w *pendingWindow) []Block {
	d := w.dictionary

	for len(d.unsent) > 0 {
		b := binary.AppendUvarint(nil, d.id)
		b = binary.AppendUvarint(b, uint64(len(d.numbers)-len(d.unsent)))

		for len(d.unsent) > 0 && len(b) < keyBlockBytes {
			b = codec.AppendBytes(b, d.unsent[0])
			d.unsent = d.unsent[1:]
		}

		blocks = append(blocks, Block{Tenant: w.tenant, Partition: PartitionOf(w.time), Data: s2.Encode(nil, b)})
	}

	d.unsent = nil

	return blocks
}

// encoder holds the buffers of encodeWindow.
type encoder struct {
	rows, traces []byte
	indexes      map[id.Trace]uint64
	buckets      exphist.Histogram[float64]
}

func (a *Accumulator) encodeWindow(w *pendingWindow) []byte {
	e := &a.encoder
	e.rows = e.rows[:0]
	e.traces = e.traces[:0]
	clear(e.indexes)

	var totals Totals

	for _, i := range w.rows {
		r := &a.rows[i]
		e.buckets.Buckets = e.buckets.Buckets[:0]

		var count float64

		for j := r.lastObservation; j != none; j = a.observations[j].previous {
			o := a.observations[j]
			e.buckets.AddBucket(int(o.bucket), o.weight)
			count += o.weight
		}

		e.rows = binary.AppendUvarint(e.rows, uint64(r.number))
		e.rows = binary.AppendUvarint(e.rows, e.indexOf(r.example))
		e.rows = appendSigned(e.rows, r.micros)
		e.rows = appendBuckets(e.rows, &e.buckets)

		switch {
		case r.traits.isEntry:
			totals.Add(Totals{Entries: count, EntrySeconds: r.micros / 1e6})
		case r.traits.isError:
			totals.Errors += count
		case r.traits.isStalled:
			totals.Stalled += count
		}
	}

	const maxHeaderBytes = 64

	b := make([]byte, 0, maxHeaderBytes+len(e.traces)+len(e.rows))
	for _, total := range []float64{totals.Entries, totals.EntrySeconds, totals.Errors, totals.Stalled} {
		b = appendSigned(b, total)
	}

	b = binary.AppendUvarint(b, w.dictionary.id)
	b = codec.AppendBytes(b, e.traces)

	return append(b, e.rows...)
}

func (e *encoder) indexOf(trace id.Trace) uint64 {
	if e.indexes == nil {
		e.indexes = map[id.Trace]uint64{}
	}

	index, ok := e.indexes[trace]
	if !ok {
		index = uint64(len(e.indexes))
		e.indexes[trace] = index
		e.traces = append(e.traces, trace[:]...)
	}

	return index
}

// Totals returns the totals of a block of rows, without decoding the rows.
func (b Block) Totals() Totals {
	totals := readTotals(&codec.Reader{Buf: b.Data})
	totals.Window = b.Window

	return totals
}

func readTotals(r *codec.Reader) Totals {
	return Totals{Entries: readSigned(r), EntrySeconds: readSigned(r), Errors: readSigned(r), Stalled: readSigned(r)}
}
