package embedded

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// A chunk is bounded in size and time range, so that time-range searches
	// read few unrelated records.
	maxChunkBytes    = 32 << 10
	maxChunkDuration = time.Minute
	// maxRetainedBytes limits the buffer kept between commits.
	maxRetainedBytes = 16 << 20
)

// chunkBuilder encodes batches as block store chunks, reusing its buffers.
type chunkBuilder struct {
	all     []blockstore.Chunk
	refs    []recordRef
	bytes   []byte
	trimmer membudget.Trimmer
	out     otlp.Writer
	terms   termBuilder
	tables  struct {
		index     []uint32
		templates []drain.ID
	}
}

// recordRef locates a record in a batch.
type recordRef struct {
	time          int64
	batch, record int32
}

// build encodes batches, numbering their records from next, and returns the next unused number.
func (p *chunkBuilder) build(batches []logstore.Batch, next uint64) uint64 {
	clear(p.all)
	p.all, p.refs = p.all[:0], p.refs[:0]
	if p.trimmer.ShouldRelease(p.bytes) || cap(p.bytes) > maxRetainedBytes {
		p.bytes = nil // release the buffer after a backlog
	}

	p.bytes = p.bytes[:0]
	p.terms.reset()

	for b := range batches {
		from := &batches[b]
		for i := range from.Logs.Records {
			p.refs = append(p.refs, recordRef{logstore.Timestamp(&from.Logs.Records[i], from.Received), int32(b), int32(i)})
		}
	}
	slices.SortFunc(p.refs, compareByTime)

	for remaining := p.refs; len(remaining) > 0; {
		n, size := 0, 0
		for n < len(remaining) && remaining[n].time-remaining[0].time <= int64(maxChunkDuration) && size < maxChunkBytes {
			size += int(batches[remaining[n].batch].Logs.Records[remaining[n].record].Raw.Len)
			n++
		}
		p.add(batches, remaining[:n], next)
		remaining = remaining[n:]
		next += uint64(n)
	}
	return next
}

// compareByTime orders records by time and then by arrival.
func compareByTime(a, b recordRef) int {
	if c := cmp.Compare(a.time, b.time); c != 0 {
		return c
	}
	return compareByArrival(a, b)
}

// compareByArrival orders records by batch and then by their position in it.
func compareByArrival(a, b recordRef) int {
	if c := cmp.Compare(a.batch, b.batch); c != 0 {
		return c
	}
	return cmp.Compare(a.record, b.record)
}

// add encodes one chunk. refs must be sorted by time.
func (p *chunkBuilder) add(batches []logstore.Batch, refs []recordRef, first uint64) {
	chunk := blockstore.Chunk{ID: recordID(first, 0), Start: refs[0].time, Duration: refs[len(refs)-1].time - refs[0].time}
	// Restore arrival order so that adjacent records share their resource and scope.
	slices.SortFunc(refs, compareByArrival)

	p.terms.begin()
	t := &p.tables
	t.index, t.templates = t.index[:0], t.templates[:0]
	from := len(p.bytes)
	p.bytes = append(p.bytes, chunkVersion, 0)
	structured := byte(0)

	for i := 0; i < len(refs); {
		b, n := &batches[refs[i].batch], 0
		for ; i < len(refs) && refs[i].batch == refs[i-n].batch; i, n = i+1, n+1 {
			r := &b.Logs.Records[refs[i].record]
			template := b.Templates[refs[i].record]
			p.out.AddRecord(b.Logs, r)
			p.terms.record(b.Logs, r, template)
			p.addTemplate(template)
			if k := b.Logs.Body(r).Kind(); k != otlp.ValueString && k != otlp.ValueEmpty {
				structured = 1
			}
		}

		p.bytes = binary.AppendVarint(binary.AppendUvarint(p.bytes, uint64(n)), b.Received.UnixNano())
	}

	p.bytes[from+1] = structured

	p.bytes = binary.AppendUvarint(append(p.bytes, 0), uint64(len(t.templates)))
	for _, template := range t.templates {
		p.bytes = append(p.bytes, template[:]...)
	}

	for _, i := range t.index {
		p.bytes = binary.AppendUvarint(p.bytes, uint64(i))
	}

	p.bytes = append(p.bytes, p.out.Bytes()...)

	chunk.Data = p.bytes[from:len(p.bytes):len(p.bytes)]
	chunk.Terms = p.terms.end()
	p.all = append(p.all, chunk)
}

// addTemplate records the template of the next record.
func (p *chunkBuilder) addTemplate(template drain.ID) {
	t := &p.tables
	i := len(t.templates)
	if n := len(t.index); n > 0 && t.templates[t.index[n-1]] == template {
		i = int(t.index[n-1])
	} else if known := slices.Index(t.templates, template); known >= 0 {
		i = known
	} else {
		t.templates = append(t.templates, template)
	}

	t.index = append(t.index, uint32(i))
}

// chunkVersion is the first byte of a chunk. The layout is:
//
//	version
//	1 if any body is structured, else 0
//	(record count, receive time) per batch, terminated by 0
//	template count, template IDs, template index per record
//	records as an OTLP export request
//
// Receive times are stored because logstore.Timestamp and retention depend on them.
const chunkVersion = 2

// chunkView is a decoded chunk. It can be reused.
type chunkView struct {
	store     *Store
	first     uint64             // sequence number of the first record
	resources []*entity.Resolved // resolved on first use
	received  []time.Time        // per record
	templates []drain.ID         // per record
	logs      otlp.Logs
}

var errCorruptChunk = errors.New("corrupt log chunk")

// read decodes b. The view aliases b afterwards.
func (o *chunkView) read(chunk id.Trace, b []byte) error {
	if len(b) < 2 || b[0] != chunkVersion {
		return errCorruptChunk
	}

	o.first, _ = splitRecordID(chunk)
	r := codec.Reader{Buf: b[2:]}
	o.received, o.templates = o.received[:0], o.templates[:0]
	for n := r.Uvarint(); n > 0 && !r.Failed; n = r.Uvarint() {
		at := time.Unix(0, r.Varint())
		if n > uint64(len(r.Buf)) {
			return errCorruptChunk
		}

		for range n {
			o.received = append(o.received, at)
		}
	}

	n := min(r.Uvarint(), uint64(len(r.Buf)))
	table := r.Next(n * uint64(len(drain.ID{})))
	for range o.received {
		i := r.Uvarint()
		if r.Failed || i >= n {
			return errCorruptChunk
		}

		o.templates = append(o.templates, drain.ID(table[i*uint64(len(drain.ID{})):]))
	}
	if r.Failed || o.logs.Scan(r.Buf, otlp.LevelFraming) != nil || len(o.logs.Records) != len(o.received) {
		return errCorruptChunk
	}

	o.resources = append(o.resources[:0], make([]*entity.Resolved, len(o.logs.Resources))...)
	return nil
}

// resource returns the entities of resource i.
func (o *chunkView) resource(i int32) *entity.Resolved {
	if o.resources[i] == nil {
		o.resources[i] = o.store.provider.entities.Resolve(&o.logs.Groups, i)
	}
	return o.resources[i]
}

// expired reports whether retention has deleted record i.
func (o *chunkView) expired(i int) bool { return o.received[i].UnixNano() < o.store.cutoff.Load() }

// isStructured reports whether a chunk has a non-empty body that is not a string.
func isStructured(b []byte) bool { return len(b) < 2 || b[1] != 0 }

// position returns the sort key of record i.
func (o *chunkView) position(i int) blockstore.Position {
	return blockstore.Position{Start: logstore.Timestamp(&o.logs.Records[i], o.received[i]), ID: recordID(o.first, i)}
}

// recordID returns the ID of the record at index in the chunk that starts at sequence number first.
// The number is inverted so that newer records sort first. A chunk has the ID of its first record.
func recordID(first uint64, index int) (r logstore.RecordID) {
	binary.BigEndian.PutUint64(r[:], ^(first + uint64(index)))
	binary.BigEndian.PutUint64(r[8:], uint64(index))
	return r
}

func splitRecordID(r logstore.RecordID) (number, index uint64) {
	return logstore.RecordNumber(r), binary.BigEndian.Uint64(r[8:])
}
