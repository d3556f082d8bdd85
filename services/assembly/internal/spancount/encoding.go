package spancount

import (
	"encoding/binary"
	"encoding/json"
	"math"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/summary"
)

// Journal holds recent values. It is implemented by journal.Journal, which documents the methods.
type Journal interface {
	Generation() uint64
	Put(key uint64, value []byte, tags ...uint64)
	Get(key uint64) []byte
	AppendTagged(keys []uint64, tag uint64) []uint64
	Erase(match func(value []byte) bool) error
}

// trace holds the counted spans of one trace.
type trace struct {
	// id is known only while spans arrive. It is not stored.
	id    id.Trace
	spans []span
	// postings is the contribution to the request ledger that has been added to the series.
	postings []posting
	// written is the total number of spans in all versions of this record.
	written uint64
	// parts is the number of earlier parts (see Counter.split), and partsEnd their latest end time.
	parts, partsEnd uint64
}

func (t *trace) reset() { *t = trace{spans: t.spans[:0], postings: t.postings[:0]} }

// symbol is the journal entry of an operation, edge or account, which spans refer to by key. It is written
// once per generation, so it expires no earlier than those spans.
type symbol struct{ key, generation uint64 }

// traceStore encodes traces in a journal.
type traceStore struct {
	journal    Journal
	salt       string
	operations cache[uint64, operation]
	variants   cache[uint64, variant]
	edges      cache[uint64, edge]
	accounts   cache[uint64, account]
	buffer     []byte
}

func (ts *traceStore) put(key uint64, t *trace, tags []uint64) {
	t.written += uint64(len(t.spans))
	b := binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(ts.buffer[:0], t.written), t.parts), t.partsEnd)
	generation, previousEnd := ts.journal.Generation(), uint64(0)
	for i := range t.spans {
		s := &t.spans[i]
		if s.op.symbol.generation != generation {
			s.op.symbol = ts.putSymbol(&s.op.operationFields)
			ts.operations.put(s.op.symbol.key, s.op)
		}
		if e := s.counted.edge; e != nil && e.symbol.generation != generation {
			e.symbol = ts.putSymbol(&e.edgeFields)
			ts.edges.put(e.symbol.key, e)
		}

		b, previousEnd = appendSpan(b, s, previousEnd), s.end
	}

	b = ts.appendPlacements(b, t.spans)
	b = ts.appendPostings(b, t.postings)
	ts.journal.Put(key, b, tags...)
	ts.buffer = b
}

func (ts *traceStore) appendPlacements(b []byte, spans []span) []byte {
	generation := ts.journal.Generation()
	b = binary.LittleEndian.AppendUint16(b, startOfPlacements)

	for i := range spans {
		v, p := spans[i].variant, &spans[i].placed

		b = append(b, byte(p.role)<<4|byte(p.outcome), byte(p.flags)<<4|p.measures)
		b = binary.AppendUvarint(b, p.selfNanos)
		b = binary.AppendVarint(b, int64(p.request))
		b = binary.AppendVarint(b, int64(p.callee))
		b = binary.AppendVarint(b, int64(p.call))
		b = codec.AppendBool(b, v != nil)

		if v == nil {
			continue
		}
		if v.symbol.generation != generation {
			v.symbol = ts.putSymbol(&v.variantFields)
			ts.variants.put(v.symbol.key, v)
		}

		b = binary.LittleEndian.AppendUint64(b, v.symbol.key)
	}

	return b
}

func (ts *traceStore) readPlacements(r *codec.Reader, spans []span) {
	for i := range spans {
		first, second := r.Byte(), r.Byte()
		spans[i].placed = placement{
			role: summary.Role(first >> 4), outcome: summary.Outcome(first & 0xf), flags: summary.Flags(second >> 4), measures: second & 0xf,
			selfNanos: r.Uvarint(), request: int32(r.Varint()), callee: int32(r.Varint()), call: int32(r.Varint()),
		}

		if r.Bool() {
			spans[i].variant = readSymbol(r, ts.journal, &ts.variants, newVariant)
		}
	}
}

func (ts *traceStore) appendPostings(b []byte, postings []posting) []byte {
	if len(postings) == 0 {
		return b
	}

	le := binary.LittleEndian
	generation := ts.journal.Generation()
	b = le.AppendUint16(b, endOfSpans)

	var previous posting
	for _, p := range postings {
		if a := p.account; a.symbol.generation != generation {
			a.symbol = ts.putSymbol(&a.accountFields)
			ts.accounts.put(a.symbol.key, a)
		}

		// The postings of an entry have the same window and weight, so these take one byte each.
		b = le.AppendUint64(b, p.account.symbol.key)
		b = binary.AppendVarint(b, p.window-previous.window)
		b = binary.AppendUvarint(b, math.Float64bits(p.weight)^math.Float64bits(previous.weight))
		b = binary.AppendUvarint(b, p.nanos)
		b = binary.AppendUvarint(b, p.count)
		previous = p
	}
	return b
}

func (ts *traceStore) readPostings(r *codec.Reader, postings []posting) []posting {
	var p posting
	for len(r.Buf) > 0 && !r.Failed {
		p.account = readSymbol(r, ts.journal, &ts.accounts, newAccount)
		p.window += r.Varint()
		p.weight = math.Float64frombits(math.Float64bits(p.weight) ^ r.Uvarint())
		p.nanos = r.Uvarint()
		p.count = r.Uvarint()
		postings = append(postings, p)
	}
	return postings
}

func (ts *traceStore) putSymbol(fields any) symbol {
	value, _ := json.Marshal(fields) // cannot fail for strings, integers and booleans
	key := hash(0, ts.salt, string(value))
	ts.journal.Put(key, value)
	return symbol{key, ts.journal.Generation()}
}

func appendSpan(b []byte, s *span, previousEnd uint64) []byte {
	le, r, flagsAt := binary.LittleEndian, &s.counted, len(b)
	flags := r.flags
	if s.message != 0 {
		flags |= hasMessage
	}

	b = le.AppendUint64(le.AppendUint16(b, flags), s.op.symbol.key)
	b = le.AppendUint64(le.AppendUint64(b, le.Uint64(s.id[:])), le.Uint64(s.parent[:]))
	b = binary.AppendUvarint(binary.AppendVarint(b, int64(s.end-previousEnd)), s.duration())
	if s.weight != 1 {
		b[flagsAt] |= hasWeight
		b = le.AppendUint64(b, math.Float64bits(s.weight))
	}
	if s.linkTrace != 0 {
		b[flagsAt] |= hasLink
		b = append(le.AppendUint64(b, s.linkTrace), s.linkSpan[:]...)
	}
	if r.edge != nil {
		b[flagsAt] |= hasEdge
		b = binary.AppendUvarint(binary.AppendUvarint(le.AppendUint64(b, r.edge.symbol.key), r.server), r.transit)
	}
	if r.flags&hasSelf != 0 {
		b = binary.AppendUvarint(b, r.self)
	}
	if s.message != 0 {
		b = binary.AppendUvarint(b, uint64(s.message))
	}
	return b
}

// get replaces t with the trace at key. t is empty if that is unknown or unreadable.
func (ts *traceStore) get(key uint64, t *trace) {
	t.reset()
	// Copy the value, because reading symbols invalidates it.
	if ts.buffer = append(ts.buffer[:0], ts.journal.Get(key)...); len(ts.buffer) == 0 {
		return
	}

	r := codec.Reader{Buf: ts.buffer}
	t.written, t.parts, t.partsEnd = r.Uvarint(), r.Uvarint(), r.Uvarint()
	for previousEnd := uint64(0); len(r.Buf) > 0 && !r.Failed; {
		flags := uint16(r.Byte()) | uint16(r.Byte())<<8
		if flags == endOfSpans {
			t.postings = ts.readPostings(&r, t.postings)
			break
		}

		if flags == startOfPlacements {
			ts.readPlacements(&r, t.spans)
			continue
		}

		s := ts.readSpan(&r, flags, previousEnd)
		t.spans, previousEnd = append(t.spans, s), s.end
	}
	if r.Failed {
		t.reset()
	}
}

func (ts *traceStore) readSpan(r *codec.Reader, flags uint16, previousEnd uint64) span {
	s := span{op: readSymbol(r, ts.journal, &ts.operations, newOperation), weight: 1}
	copy(s.id[:], r.Next(8))
	copy(s.parent[:], r.Next(8))
	s.end = previousEnd + uint64(r.Varint())
	s.start = s.end - r.Uvarint()
	if flags&hasWeight != 0 {
		s.weight = math.Float64frombits(readUint64(r))
	}
	if flags&hasLink != 0 {
		s.linkTrace = readUint64(r)
		copy(s.linkSpan[:], r.Next(8))
	}
	if flags&hasEdge != 0 {
		s.counted.edge = readSymbol(r, ts.journal, &ts.edges, newEdge)
		s.counted.server, s.counted.transit = r.Uvarint(), r.Uvarint()
	}
	if flags&hasSelf != 0 {
		s.counted.self = r.Uvarint()
	}
	if flags&hasMessage != 0 {
		s.message = uint32(r.Uvarint())
	}

	s.counted.flags = flags &^ (hasEdge | hasWeight | hasLink | hasMessage)
	return s
}

// readSymbol reads a key and returns its value from the cache or the journal.
func readSymbol[F, T any](r *codec.Reader, j Journal, known *cache[uint64, T], build func(F) *T) *T {
	key := readUint64(r)
	if value := known.get(key); value != nil {
		return value
	}
	var fields F
	if json.Unmarshal(j.Get(key), &fields) != nil {
		r.Failed = true
		return nil
	}

	value := build(fields)
	known.put(key, value)
	return value
}

func readUint64(r *codec.Reader) uint64 {
	if b := r.Next(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}
