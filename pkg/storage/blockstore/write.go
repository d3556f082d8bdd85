package blockstore

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
)

// PendingWrite is the result of a Write that has not been committed.
type Draft struct {
	// Locations has one element per chunk, in order.
	Places []Place
	// End is the end of the store after Commit.
	End End
	// Flushed reports whether these chunks and all earlier unflushed ones are on disk. If false,
	// the caller must persist the chunks together with End and pass them to the next Open.
	Filled bool

	segment *segment
	blocks  []head
	found   [][]Found
	marks   [][]uint32
	loose   []Piece
}

// writer holds the state and reusable buffers of Write.
type writer struct {
	next uint64 // number of the next segment
	over bool   // a write or sync of the last segment failed
	size int    // BlockBytes
	raw  []byte
	out  []byte

	marks, spare []uint32
}

// Write stages chunks and does not retain them. If they fill a block together with the unflushed
// chunks, it writes and syncs all of them, overwriting any uncommitted data. Adjacent chunks share
// a block, so searches are fastest if chunks are ordered by start time.
func (a *Archive) Write(now time.Time, pieces []Piece) (*Draft, error) {
	bytes := a.tail.bytes
	for i := range pieces {
		if n := len(pieces[i].Data); n > MaxData {
			return nil, fmt.Errorf("chunk %s has %d bytes, exceeding the limit of %d", pieces[i].ID, n, MaxData)
		}
		bytes += len(pieces[i].Data)
	}
	fills := len(pieces) > 0 && bytes >= a.opt.BlockBytes
	s, err := a.current(len(pieces) > 0, fills)
	if s == nil || err != nil {
		return &Draft{End: End{Segment: a.writer.next - 1}}, err
	}
	d := &Draft{segment: s, End: End{s.number, s.end}, Filled: fills}
	if !fills {
		d.hold(s.place(s.end), len(a.tail.pieces), pieces)
		return d, nil
	}
	w := &a.writer
	w.out = w.out[:0]
	w.blocks(d, now, append(slices.Clip(a.tail.pieces), pieces...), len(a.tail.pieces), bytes)
	d.Places = d.Places[len(a.tail.pieces):]
	if _, err = s.file.WriteAt(w.out, int64(s.end)); err == nil {
		err = s.file.SyncData()
	}
	if err != nil {
		w.over = true
		return nil, fmt.Errorf("write segment %d: %w", s.number, err)
	}
	return d, nil
}

// buffer copies chunks that will follow n existing unflushed chunks.
func (d *Draft) hold(at Place, n int, pieces []Piece) {
	for i, p := range pieces {
		p.Data, p.Terms = slices.Clone(p.Data), slices.Clone(p.Terms)
		at.Index = uint32(n + i)
		d.loose, d.Places = append(d.loose, p), append(d.Places, at)
	}
}

// appendBlocks encodes chunks into blocks of similar size. The first block must include all
// previously unflushed chunks, because their locations are already assigned.
func (w *writer) blocks(d *Draft, now time.Time, pieces []Piece, loose, bytes int) {
	full := w.size
	share := bytes / max((bytes+full/2)/full, 1)
	for n := loose; len(pieces) > 0; n = 0 {
		raw := 0
		for i := range pieces[:n] {
			raw += len(pieces[i].Data)
		}
		for n < len(pieces) && n < maxIndex && (n == 0 || raw < share && raw+len(pieces[n].Data) <= full*3/2) {
			raw += len(pieces[n].Data)
			n++
		}
		w.block(d, now, pieces[:n])
		pieces = pieces[n:]
	}
}

// appendBlock encodes one block to w.out and records it in d.
func (w *writer) block(d *Draft, now time.Time, pieces []Piece) {
	h := head{
		Magic: blockMagic, Segment: d.segment.number, Offset: d.End.Offset, Count: uint32(len(pieces)), Written: now.UnixNano(),
		bounds: noBounds(),
	}
	start := len(w.out)
	w.out = append(w.out, make([]byte, headSize)...)
	for i := range pieces {
		p := &pieces[i]
		h.bounds = h.and(bounds{p.Start, p.Start, p.Duration, p.Duration})
		w.out = appendEntry(w.out, p)
	}
	raw := pieces[0].Data // avoid copying a single, possibly large chunk
	if len(pieces) > 1 {
		w.raw = w.raw[:0]
		for i := range pieces {
			w.raw = append(w.raw, pieces[i].Data...)
		}
		raw = w.raw
	}
	h.EntriesSum = sum(w.out[start+headSize:])
	w.pad(start)
	at, marks := len(w.out), w.marksOf(pieces)
	if marks != nil {
		w.out = appendMarks(w.out, marks)
		h.Terms, h.TermsSum = uint32(len(w.out)-at), sum(w.out[at:])
	}
	at = len(w.out)
	if most := at + s2.MaxEncodedLen(len(raw)); cap(w.out) < most {
		w.out = append(make([]byte, 0, max(most, 2*cap(w.out))), w.out...)
	}
	packed := s2.Encode(w.out[at:cap(w.out)], raw)
	w.out = w.out[:at+len(packed)]
	h.Raw, h.Packed, h.BodySum = uint32(len(raw)), uint32(len(packed)), sum(packed)
	w.pad(start)
	frame(w.out[start:], &h, headSize, headSummed)

	found := make([]Found, len(pieces))
	for i := range found {
		found[i] = parseEntry(d.segment.place(h.Offset), w.out[start:], i)
		d.Places = append(d.Places, found[i].Place)
	}
	d.blocks, d.found, d.marks = append(d.blocks, h), append(d.found, found), append(d.marks, marks)
	d.End.Offset += uint64(h.size())
}

// pad aligns w.out relative to the start of the block.
func (w *writer) pad(start int) {
	n := len(w.out) - start
	w.out = append(w.out, make([]byte, up(n)-n)...)
}

// Commit makes the most recent Write visible to readers.
func (a *Archive) Keep(d *Draft) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if d.Filled {
		a.tail = tail{}
	}
	for i := range d.blocks {
		d.segment.add(&d.blocks[i], d.found[i], d.marks[i])
	}
	if len(d.loose) > 0 {
		a.tail.add(d.Places[0], d.loose)
	}
}

// activeSegment returns the last segment. It creates one if needed is set and there is none, or if
// flushing is set and the last one is full, sealed or failed.
func (a *Archive) current(needed, written bool) (*segment, error) {
	var last *segment
	if n := len(a.segments); n > 0 {
		last = a.segments[n-1]
	}
	if last == nil && !needed || last != nil && (!written || last.index == nil && last.end < a.opt.SegmentBytes && !a.writer.over) {
		return last, nil
	}
	s := &segment{number: a.writer.next, newest: make(map[id.Trace]Found), bounds: noBounds(), end: headerSize}
	switch {
	case last == nil:
	case last.end == headerSize: // the first write failed, so replace the segment
		s.number, s.previous = last.number, last.previous
	default:
		s.previous = last.end
		if last.index == nil {
			if err := a.seal(last); err != nil {
				return nil, err
			}
		}
	}
	var err error
	if s.file, err = a.create(s.number, s.previous); err != nil {
		return nil, fmt.Errorf("create segment %d: %w", s.number, err)
	}
	a.writer.next, a.writer.over = s.number+1, false
	a.mu.Lock()
	defer a.mu.Unlock()
	if last != nil && last.number == s.number {
		a.segments = a.segments[:len(a.segments)-1]
		err = last.close()
	}
	a.segments = append(a.segments, s)
	return s, err
}

// create atomically creates or replaces a segment file.
func (a *Archive) create(number, previous uint64) (vfs.File, error) {
	name := a.path(number, "segment")
	file, err := a.opt.FS.OpenReadWrite(name+".tmp", vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	b := make([]byte, headerSize)
	frame(b, &header{Magic: segmentMagic, Version: version, Number: number, Previous: previous}, headerSize, headerSummed)
	if _, err = file.WriteAt(b, 0); err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = a.opt.FS.Rename(name+".tmp", name)
	}
	if err == nil {
		err = syncDir(a.opt.FS, a.opt.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// seal writes the index of a full segment and switches lookups to it.
func (a *Archive) seal(s *segment) error {
	name := a.path(s.number, "index")
	err := func() error {
		file, err := a.opt.FS.Create(name+".tmp", vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		if _, err = file.Write(s.pack()); err == nil {
			err = file.Sync()
		}
		if err = errors.Join(err, file.Close()); err != nil {
			return err
		}
		if err := a.opt.FS.Rename(name+".tmp", name); err != nil {
			return err
		}
		return syncDir(a.opt.FS, a.opt.Dir)
	}()
	if err != nil {
		return fmt.Errorf("write index of segment %d: %w", s.number, err)
	}
	file, err := a.opt.FS.Open(name)
	if err != nil {
		return fmt.Errorf("open index of segment %d: %w", s.number, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := s.loadIndex(file); err != nil {
		return fmt.Errorf("read index of segment %d: %w", s.number, errors.Join(err, file.Close()))
	}
	return nil
}
