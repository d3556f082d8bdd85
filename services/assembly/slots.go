package assembly

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
)

// slotTable stores the open traces of a shard. Most traces are small and are stored without
// pointers, so the garbage collector does not scan them: each span is a spanRef that is decoded
// when the trace closes. A trace is promoted to a Trace object if it has too many spans or batches,
// or a span that does not fit a spanRef. The zero value is ready to use.
type slots struct {
	pieces [][]slot
	count  uint32
	free   []uint32

	shelves [len(shelfSizes)]shelf
	batches batches
	large   []*trace
	emptied []uint32 // unused indexes into large, plus one
	spare   []*trace // free list
	sum     uint32   // keeps the loads in prefetch from being optimized away
}

// slot holds a small trace or refers to a promoted one.
type slot struct {
	id id.Trace
	progress
	ticket uint32 // identifies the valid timer; survives reuse of the slot
	large  uint32 // index into slotTable.large plus one, or 0 for a small trace
	block  uint32 // block of spanRefs within the slab
	shelf  uint8
	parts  uint8
	batch  [slotParts]uint32 // batchTable handle of each part
	counts [slotParts]uint16 // spans in each part, including duplicates
}

// progress holds the state that determines when a trace closes.
type progress struct {
	// In Unix nanoseconds: Opened is when ingestion received the first batch, or 0 in a free slot.
	// firstPush and lastPush are local arrival times, which are later after a replay.
	opened, came, touched int64
	bytes                 int64
	// maxWait is the longest per-service override that applies, or 0.
	deadline time.Duration
	spans    uint32 // excluding duplicates
	rooted   bool   // has a span without a parent
	failed   bool   // has an error span
	linked   bool   // has a span with a link
}

// observe updates the flags for a new span.
func (p *progress) see(s *otlp.Span) {
	p.rooted = p.rooted || s.Parent.IsZero()
	p.failed = p.failed || s.Status == otlp.StatusError
	p.linked = p.linked || s.Links > 0
}

// spanRef locates a span with canonical field order and caches the fields that are not in its
// header.
type stub struct {
	at, size uint32 // the low bits of size hold the part
	scope    uint16
	keys     uint16 // index into Source.Keys
	flags    uint16 // trace flags, then status, then a has-links bit
	sign     uint16 // of the span ID; avoids decoding when checking for duplicates
}

const (
	partBits  = 2
	slotParts = 1 << partBits
	// flagBits covers the span flags that OTLP defines.
	flagBits, statusBits = 10, 2

	slotsPiece = 256
	// maxSpares bounds the free list, and maxSpareEntries the capacity of a trace on it.
	spares       = 512
	spareEntries = 256
)

func signOf(s id.Span) uint16 { return binary.BigEndian.Uint16(s[:]) ^ binary.BigEndian.Uint16(s[6:]) }

// newSpanRef returns the reference to span i, or false if a field does not fit.
func stubOf(in *intake, i int32, part uint8) (stub, bool) {
	s := &in.view.Spans[i]
	if !s.Ordered || s.Raw.Len >= 1<<(32-partBits) || s.Scope > math.MaxUint16 || in.keyed[i] > math.MaxUint16 || s.Flags >= 1<<flagBits || s.Status >= 1<<statusBits {
		return stub{}, false
	}
	flags := uint16(s.Flags) | uint16(s.Status)<<flagBits | uint16(min(s.Links, 1))<<(flagBits+statusBits)
	return stub{s.Raw.Off, s.Raw.Len<<partBits | uint32(part), uint16(s.Scope), uint16(in.keyed[i]), flags, signOf(s.ID)}, true
}

// entry decodes the span.
func (s *stub) entry(parts []part) entry {
	n := s.size & (slotParts - 1)
	from := &parts[n].batch.source
	span := otlp.Span{
		Raw: otlp.Range{Off: s.at, Len: s.size >> partBits}, Scope: int32(s.scope), Resource: from.view.Scopes[s.scope].Parent, Keys: from.keys[s.keys],
		Flags: uint32(s.flags & (1<<flagBits - 1)), Status: uint8(s.flags >> flagBits & (1<<statusBits - 1)), Links: uint32(s.flags >> (flagBits + statusBits)),
	}
	from.view.Head(&span)
	return entryOf(&span, int32(n))
}

func (s *slots) at(i uint32) *slot { return &s.pieces[i/slotsPiece][i%slotsPiece] }

// alloc returns a slot for a new trace. received is the ingestion time, or 0 if unknown.
func (s *slots) begin(key id.Trace, received, now int64) uint32 {
	i := s.count
	if n := len(s.free); n > 0 {
		i, s.free = s.free[n-1], s.free[:n-1]
	} else {
		if s.count++; int(i/slotsPiece) == len(s.pieces) {
			s.pieces = append(s.pieces, make([]slot, slotsPiece))
		}
	}
	l := s.at(i)
	*l = slot{id: key, progress: progress{opened: now, came: now, touched: now}, ticket: l.ticket, block: s.shelves[0].take(0)}
	if received != 0 {
		l.opened = min(received, now)
	}
	return i
}

// nextGeneration invalidates the timers of a slot and returns its new generation.
func (s *slots) ticket(i uint32) uint32 {
	l := s.at(i)
	l.ticket++
	return l.ticket
}

// isCurrent reports whether a timer is the latest one of its slot.
func (s *slots) counts(c turn) bool { return s.at(c.slot).ticket == c.ticket }

// progress returns a pointer that is valid until the next add or remove.
func (s *slots) progress(i uint32) *progress {
	if l := s.at(i); l.large != 0 {
		return &s.large[l.large-1].progress
	}
	return &s.at(i).progress
}

// add inserts a group into slot i. See shard.insert for fresh.
func (s *slots) add(i uint32, b *batch, in *intake, g group, fresh []int32) []int32 {
	l, at := s.at(i), g.first
	small := l.large == 0 && l.parts < slotParts && l.spans+g.spans <= linear
	if small {
		l.batch[l.parts], l.counts[l.parts] = s.batches.use(b), uint16(g.spans)
		l.parts++
		for ; at >= 0 && s.stow(l, in, at); at = in.next[at] {
			fresh = append(fresh, at)
		}
		if at < 0 {
			return fresh
		}
	}
	t := s.object(l)
	if !small {
		t.parts = append(t.parts, part{batch: b, spans: uint64(g.spans)})
	}
	for ; at >= 0; at = in.next[at] {
		if t.add(entryOf(&in.view.Spans[at], int32(len(t.parts)-1))) {
			fresh = append(fresh, at)
		}
	}
	return fresh
}

// addRef stores a span of the latest part. It returns false if the span does not fit a spanRef or
// its ID is already present.
func (s *slots) stow(l *slot, in *intake, i int32) bool {
	span := &in.view.Spans[i]
	stub, fits := stubOf(in, i, l.parts-1)
	if !fits {
		return false
	}
	stubs := s.stubs(l)
	for j := range stubs {
		if stubs[j].sign == stub.sign && s.idOf(l, &stubs[j]) == span.ID {
			return false
		}
	}
	if to := l.shelf + 1; len(stubs) == cap(stubs) {
		block := s.shelves[to].take(int(to))
		stubs = append(s.shelves[to].block(int(to), block), stubs...)
		s.shelves[l.shelf].give(l.block)
		l.shelf, l.block = to, block
	}
	_ = append(stubs, stub) // writes into the block's spare capacity
	l.see(span)
	l.spans++
	l.bytes += int64(span.Raw.Len)
	return true
}

// refs returns the spans of a small trace.
func (s *slots) stubs(l *slot) []stub {
	return s.shelves[l.shelf].block(int(l.shelf), l.block)[:l.spans]
}

func (s *slots) idOf(l *slot, of *stub) id.Span {
	span := otlp.Span{Raw: otlp.Range{Off: of.at, Len: of.size >> partBits}}
	s.batches.all[l.batch[of.size&(slotParts-1)]].view.Head(&span)
	return span.ID
}

// promote returns the Trace object of a slot, creating it if necessary.
func (s *slots) object(l *slot) *trace {
	if l.large != 0 {
		return s.large[l.large-1]
	}
	t := s.lift(l)
	if n := len(s.emptied); n > 0 {
		l.large, s.emptied = s.emptied[n-1], s.emptied[:n-1]
		s.large[l.large-1] = t
	} else {
		s.large = append(s.large, t)
		l.large = uint32(len(s.large))
	}
	return t
}

// detach converts a small trace to a Trace and frees its block and batch handles.
func (s *slots) lift(l *slot) *trace {
	var t *trace
	if n := len(s.spare); n > 0 {
		t, s.spare = s.spare[n-1], s.spare[:n-1]
	} else {
		t = new(trace)
	}
	s.read(l, t)
	s.shelves[l.shelf].give(l.block)
	for _, b := range l.batch[:l.parts] {
		s.batches.leave(b)
	}
	return t
}

// decode fills the empty t from a small trace.
func (s *slots) read(l *slot, t *trace) {
	t.id, t.progress = l.id, l.progress
	for i, b := range l.batch[:l.parts] {
		t.parts = append(t.parts, part{batch: s.batches.all[b], spans: uint64(l.counts[i])})
	}
	stubs := s.stubs(l)
	t.entries = slices.Grow(t.entries, len(stubs))
	for i := range stubs {
		t.entries = append(t.entries, stubs[i].entry(t.parts))
	}
}

// prefetchBatch is a number of traces whose span headers fit in a core's cache.
const fetched = 64

// prefetch loads the spans of closing traces into the CPU cache. They are cold after seconds of
// waiting, and these independent loads overlap the misses that decoding would take one by one.
func (s *slots) fetch(due []uint32) {
	sum := uint32(0)
	for _, at := range due {
		if l := s.at(at); l.large == 0 {
			stubs := s.stubs(l)
			sum += stubs[0].at + stubs[len(stubs)-1].at
		}
	}
	for _, at := range due {
		l := s.at(at)
		if l.large != 0 {
			continue
		}
		for _, span := range s.stubs(l) {
			b := s.batches.all[l.batch[span.size&(slotParts-1)]].view.Bytes[span.at:]
			sum += uint32(b[0]) + uint32(b[min(64, len(b)-1)])
		}
	}
	s.sum = sum
}

// peek returns the trace in a slot, decoding a small one into scratch. The result is valid until
// the slot changes.
func (s *slots) look(i uint32, room *trace) *trace {
	l := s.at(i)
	if l.large != 0 {
		return s.large[l.large-1]
	}
	room.reset()
	s.read(l, room)
	return room
}

// remove frees a slot and transfers its trace to the caller.
func (s *slots) end(i uint32) *trace {
	l := s.at(i)
	var t *trace
	if l.large == 0 {
		t = s.lift(l)
	} else {
		t = s.large[l.large-1]
		s.large[l.large-1] = nil
		s.emptied = append(s.emptied, l.large)
	}
	l.ticket++
	l.opened = 0
	s.free = append(s.free, i)
	return t
}

func (s *slots) reuse(t *trace) {
	if len(s.spare) < spares && cap(t.entries) <= spareEntries {
		s.spare = append(s.spare, t)
	}
}

// slabSizes holds the number of spanRefs per block in each size class.
var shelfSizes = [...]int{4, 8, linear}

const shelfPiece = 1024 // blocks per allocation

// slab allocates blocks of spanRefs of one size class.
type shelf struct {
	pieces [][]stub
	count  uint32
	free   []uint32
}

// alloc returns a free block. n is the slab's size class.
func (s *shelf) take(n int) uint32 {
	if last := len(s.free) - 1; last >= 0 {
		i := s.free[last]
		s.free = s.free[:last]
		return i
	}
	i := s.count
	if s.count++; int(i/shelfPiece) == len(s.pieces) {
		s.pieces = append(s.pieces, make([]stub, shelfPiece*shelfSizes[n]))
	}
	return i
}

func (s *shelf) give(i uint32) { s.free = append(s.free, i) }

// block returns block i with length zero.
func (s *shelf) block(n int, i uint32) []stub {
	size := shelfSizes[n]
	from := int(i%shelfPiece) * size
	return s.pieces[i/shelfPiece][from : from : from+size]
}

// batchTable assigns reference-counted handles to batches, which keeps slots free of pointers.
type batches struct {
	all  []*batch
	uses []uint32
	free []uint32
	last uint32 // most recent handle
}

// acquire returns a handle for one more part. A batch may have several handles.
func (b *batches) use(of *batch) uint32 {
	if int(b.last) < len(b.all) && b.all[b.last] == of {
		b.uses[b.last]++
		return b.last
	}
	if n := len(b.free); n > 0 {
		b.last, b.free = b.free[n-1], b.free[:n-1]
	} else {
		b.last = uint32(len(b.all))
		b.all, b.uses = append(b.all, nil), append(b.uses, 0)
	}
	b.all[b.last], b.uses[b.last] = of, 1
	return b.last
}

// release drops one reference.
func (b *batches) leave(i uint32) {
	if b.uses[i]--; b.uses[i] == 0 {
		b.all[i] = nil
		b.free = append(b.free, i)
	}
}
