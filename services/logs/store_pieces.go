package logs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

const (
	// A piece has records of one tenant, of about pieceBytes at most and from pieceTime: so a search for a time looks at few others.
	pieceBytes = 32 << 10
	pieceTime  = time.Minute
	// mostKeptBytes is how much memory is used again.
	mostKeptBytes = 16 << 20
)

// pieces makes what the archive stores of batches, in memory that is used again.
type pieces struct {
	all    []blockstore.Piece
	refs   []ref
	bytes  []byte
	out    otlp.Writer
	terms  terms
	tables struct {
		index     []uint32
		templates []drain.ID
	}
}

// ref leads to a record of a batch.
type ref struct {
	tenant        string
	time          int64
	batch, record int32
}

// fill makes the pieces of some batches. Their records are numbered from next on; it gives the number after them.
func (p *pieces) fill(batches []Batch, next uint64) uint64 {
	clear(p.all)
	p.all, p.refs = p.all[:0], p.refs[:0]
	if p.bytes = p.bytes[:0]; cap(p.bytes) > mostKeptBytes {
		p.bytes = nil // after the many that come when it catches up
	}
	p.terms.reset()
	for b := range batches {
		from := &batches[b]
		for i := range from.Logs.Records {
			p.refs = append(p.refs, ref{from.Tenant, filedAt(&from.Logs.Records[i], from.Received), int32(b), int32(i)})
		}
	}
	slices.SortFunc(p.refs, func(a, b ref) int {
		return cmp.Or(cmp.Compare(a.tenant, b.tenant), cmp.Compare(a.time, b.time), cmp.Compare(a.batch, b.batch), cmp.Compare(a.record, b.record))
	})
	for left := p.refs; len(left) > 0; {
		n, size := 0, 0
		for n < len(left) && left[n].tenant == left[0].tenant && left[n].time-left[0].time <= int64(pieceTime) && size < pieceBytes {
			size += int(batches[left[n].batch].Logs.Records[left[n].record].Raw.Len)
			n++
		}
		p.add(batches, left[:n], next)
		left, next = left[n:], next+uint64(n)
	}
	return next
}

// add makes the piece of some records, which are in the order of their time.
func (p *pieces) add(batches []Batch, refs []ref, first uint64) {
	piece := blockstore.Piece{ID: recordID(first, 0), Start: refs[0].time, Duration: refs[len(refs)-1].time - refs[0].time}
	// As they came, so that neighbours have the same source.
	slices.SortFunc(refs, func(a, b ref) int { return cmp.Or(cmp.Compare(a.batch, b.batch), cmp.Compare(a.record, b.record)) })
	p.terms.begin(refs[0].tenant)
	t := &p.tables
	t.index, t.templates = t.index[:0], t.templates[:0]
	from := len(p.bytes)
	p.bytes = appendText(append(p.bytes, pieceVersion, 0), refs[0].tenant)
	structured := byte(0)
	for i := 0; i < len(refs); {
		b, n := &batches[refs[i].batch], 0
		for ; i < len(refs) && refs[i].batch == refs[i-n].batch; i, n = i+1, n+1 {
			r := &b.Logs.Records[refs[i].record]
			template := b.Templates[refs[i].record]
			p.out.AddRecord(b.Logs, r)
			p.terms.record(b.Logs, r, template)
			p.template(template)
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
	piece.Data, piece.Terms = p.bytes[from:len(p.bytes):len(p.bytes)], p.terms.end()
	p.all = append(p.all, piece)
}

// template notes the one of the next record.
func (p *pieces) template(of drain.ID) {
	t := &p.tables
	i := len(t.templates)
	if n := len(t.index); n > 0 && t.templates[t.index[n-1]] == of {
		i = int(t.index[n-1])
	} else if known := slices.Index(t.templates, of); known >= 0 {
		i = known
	} else {
		t.templates = append(t.templates, of)
	}
	t.index = append(t.index, uint32(i))
}

// pieceVersion is the first byte of a piece:
//
//	version, 1 if a body is neither text nor empty, tenant, arrivals × (records, time), 0, number of templates, templates,
//	for each record the index of its template, records as an OTLP request
//
// The time of a record is that of filing.Times, which needs its arrival.
const pieceVersion = 1

// opened is a piece that is read. It is used for one after the other.
type opened struct {
	first     uint64 // number of the first record
	tenant    []byte
	received  []time.Time // of each record
	templates []drain.ID  // of each record
	logs      otlp.Logs
}

// errPiece says that the bytes of a piece are not what pieces writes.
var errPiece = errors.New("a piece of log records is damaged")

// read makes o the view of a piece, which it refers to.
func (o *opened) read(piece id.Trace, b []byte) error {
	if len(b) < 2 || b[0] != pieceVersion {
		return errPiece
	}
	o.first, _ = numberAndIndex(piece)
	r := reader{b: b[2:]}
	o.tenant = r.text()
	o.received, o.templates = o.received[:0], o.templates[:0]
	for n := r.uvarint(); n > 0 && !r.bad; n = r.uvarint() {
		at := time.Unix(0, r.varint())
		if n > uint64(len(r.b)) {
			return errPiece
		}
		for range n {
			o.received = append(o.received, at)
		}
	}
	n := min(r.uvarint(), uint64(len(r.b)))
	table := r.bytes(n * uint64(len(drain.ID{})))
	for range o.received {
		i := r.uvarint()
		if r.bad || i >= n {
			return errPiece
		}
		o.templates = append(o.templates, drain.ID(table[i*uint64(len(drain.ID{})):]))
	}
	if r.bad || o.logs.Scan(r.b, otlp.LevelFraming) != nil || len(o.logs.Records) != len(o.received) {
		return errPiece
	}
	return nil
}

// isStructured tells that a piece has a body that is neither text nor empty.
func isStructured(b []byte) bool { return len(b) < 2 || b[1] != 0 }

// position gives that of a record.
func (o *opened) position(i int) blockstore.Position {
	return blockstore.Position{Start: filedAt(&o.logs.Records[i], o.received[i]), ID: recordID(o.first, i)}
}

// recordID names the record with an index in the piece whose first has a number. Of the same time, the latest is first. The piece
// itself has the id of its first record.
func recordID(first uint64, index int) (r RecordID) {
	binary.BigEndian.PutUint64(r[:], ^(first + uint64(index)))
	binary.BigEndian.PutUint64(r[8:], uint64(index))
	return r
}

func numberAndIndex(r RecordID) (number, index uint64) {
	return ^binary.BigEndian.Uint64(r[:]), binary.BigEndian.Uint64(r[8:])
}
