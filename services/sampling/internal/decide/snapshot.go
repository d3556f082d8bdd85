package decide

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	snapshotMagic   = "TRIFDECS"
	snapshotVersion = 3

	blockBytes    = 1 << 16
	maxBlockBytes = blockBytes + 4*maxTextBytes
	frameBytes    = 4 + 4

	endRecord       = 0
	timestampRecord = 1
	causeRecord     = 2
	firstDecision   = 3
)

// Snapshot is an immutable view of a State. It may be written while the State changes.
type Snapshot struct{ state State }

// Snapshot returns a view of the current state without copying the decisions.
func (s *State) Snapshot() *Snapshot {
	return &Snapshot{State{limits: s.limits, now: s.now, horizon: s.horizon, table: s.table.view()}}
}

// Save streams the snapshot.
func (s *Snapshot) Save(w io.Writer) error {
	out := &blockWriter{w: w, b: make([]byte, frameBytes, blockBytes+blockBytes/4)}
	s.state.writeHeader(out)
	s.state.table.write(out)
	out.b = append(out.b, endRecord)
	out.flush()
	if out.err != nil {
		return fmt.Errorf("write snapshot: %w", out.err)
	}
	return nil
}

func (s *State) writeHeader(out *blockWriter) {
	b := append(out.b, snapshotMagic...)
	b = append(b, snapshotVersion)
	b = binary.AppendUvarint(b, uint64(s.limits.Decisions))
	b = binary.AppendUvarint(b, uint64(s.limits.Retention))
	b = binary.AppendVarint(s.now.append(b), s.horizon)
	out.b = b
}

func (t *table) write(out *blockWriter) {
	indexes := make([]uint64, len(t.causes.list)) // record tag of each cause; 0 until it is written
	next := uint64(firstDecision)
	before, b := timestamp{}, out.b
	for number := t.first; number < t.next && out.err == nil; {
		slots, decidedAt := t.span(number)
		if decidedAt != before || number == t.first {
			before = decidedAt
			b = decidedAt.append(append(b, timestampRecord))
		}

		for i := range slots {
			s := &slots[i]
			if indexes[s.cause] == 0 {
				indexes[s.cause], next = next, next+1
				b = t.causes.list[s.cause].append(append(b, causeRecord))
			}

			b = append(binary.AppendUvarint(b, indexes[s.cause]), s.trace[:]...)
			if len(b) >= blockBytes {
				out.b = b
				out.flush()
				b = out.b
			}
		}

		number += uint64(len(slots))
	}

	out.b = b
}

func (t timestamp) append(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, t.nanos), t.age)
}

func (c *Cause) append(b []byte) []byte {
	var flags byte
	if c.Upgraded {
		flags = upgradedFlag
	}

	b = codec.AppendBytes(c.Outcome.append(b, flags), c.Tenant)
	return binary.AppendUvarint(binary.AppendUvarint(b, c.Epoch), c.Term)
}

// Restore reads a snapshot from r without consuming any data that follows it.
func Restore(r io.Reader, seed uint64) (*State, error) {
	s := New(seed)
	in := &blockReader{r: r}
	if err := s.restore(in); err != nil {
		return nil, fmt.Errorf("restore snapshot: %w", err)
	}
	return s, nil
}

func (s *State) restore(in *blockReader) error {
	block, err := in.next()
	if err != nil {
		return err
	}
	if err := s.readHeader(block); err != nil {
		return err
	}
	var causes []uint32
	var decidedAt timestamp
	for {
		for len(block.Buf) > 0 {
			switch record := block.Uvarint(); record {
			case endRecord:
				for _, idx := range causes {
					s.table.causes.release(idx)
				}
				block.end()
				return block.err()
			case timestampRecord:
				decidedAt = block.timestamp()
			case causeRecord:
				o, flags := block.outcome()
				c := Cause{Outcome: o, Tenant: block.text(), Epoch: block.Uvarint(), Term: block.Uvarint(), Upgraded: flags&upgradedFlag != 0}
				causes = append(causes, s.table.causes.retain(c))
			default:
				trace := block.Next(uint64(TraceBytes))
				if block.Failed {
					break
				}
				if record-firstDecision >= uint64(len(causes)) {
					return fmt.Errorf("cause index %d is out of range for %d causes", record-firstDecision, len(causes))
				}

				idx := causes[record-firstDecision]
				s.table.causes.refs[idx]++
				s.table.add(s.table.find(s.table.causes.list[idx].Tenant, (*id.Trace)(trace)), (*id.Trace)(trace), decidedAt, idx)
			}
		}
		if block.Failed {
			return block.err()
		}
		if block, err = in.next(); err != nil {
			return err
		}
	}
}

func (s *State) readHeader(r *reader) error {
	if magic := r.Next(uint64(len(snapshotMagic))); string(magic) != snapshotMagic {
		return fmt.Errorf("invalid magic %q, expected %q", magic, snapshotMagic)
	}
	if v := r.Byte(); v != snapshotVersion {
		return fmt.Errorf("unsupported version %d, expected %d", v, snapshotVersion)
	}

	s.limits = Limits{int(r.Uvarint()), time.Duration(r.Uvarint())}
	s.now, s.horizon = r.timestamp(), r.Varint()
	return r.err()
}

// blockWriter writes checksummed blocks of complete records. It stops at the first error.
type blockWriter struct {
	w   io.Writer
	b   []byte // pending block, including space for its header
	sum uint32
	err error
}

func (w *blockWriter) flush() {
	if w.err != nil {
		return
	}

	w.sum = crc32.Update(w.sum, castagnoli(), w.b[frameBytes:])
	binary.BigEndian.PutUint32(w.b, uint32(len(w.b)-frameBytes))
	binary.BigEndian.PutUint32(w.b[4:], w.sum)
	_, w.err = w.w.Write(w.b)
	w.b = w.b[:frameBytes]
}

// blockReader reads and verifies the output of a blockWriter.
type blockReader struct {
	r   io.Reader
	b   []byte
	sum uint32
}

// next returns a block that is valid until the following call.
func (r *blockReader) next() (*reader, error) {
	var frame [frameBytes]byte
	if _, err := io.ReadFull(r.r, frame[:]); err != nil {
		return nil, unexpectedEOF(err)
	}

	size := binary.BigEndian.Uint32(frame[:])
	if size > maxBlockBytes {
		return nil, fmt.Errorf("block of %d bytes exceeds the limit of %d", size, maxBlockBytes)
	}
	if int(size) > cap(r.b) {
		r.b = make([]byte, max(size, blockBytes+blockBytes/4))
	}

	r.b = r.b[:size]
	if _, err := io.ReadFull(r.r, r.b); err != nil {
		return nil, unexpectedEOF(err)
	}

	r.sum = crc32.Update(r.sum, castagnoli(), r.b)
	if want := binary.BigEndian.Uint32(frame[4:]); r.sum != want {
		return nil, fmt.Errorf("checksum mismatch: got %08x, expected %08x", r.sum, want)
	}
	return &reader{Reader: codec.Reader{Buf: r.b}}, nil
}

// unexpectedEOF treats EOF at a block boundary as truncation.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }
