package embedded

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Pebble key layout. Numbers are big-endian, and ^start sorts the newest trace first.
//
//	"r" ^start digest            → chunk locations, summary; compressed if large
//	"x" hour number              → sorted digests of the traces dropped by one commit
//	"y" hour bucket              → unsorted digests from many commits
//	"e" segment time             → start and digest of each trace written by one commit
//	"p" trace tenant             → provisional proposal
//	"a" sender                   → position, spans
//	"m" sender 0 position trace  → traces and their spans, from one commit
//	"c" tenant 0 slot            → last report number, ControlFault
//	"b" index                    → unflushed chunk (written by blockdb)
//	"l" tenant                   → totals
//	"d" tenant                   → number of deletions that await Erase
//	"s"                          → end of the block store
//	"w"                          → tracestore.Commit.WriteState
//
// A digest is model.TraceKey.Digest. The block store maps it to the newest chunk, whose start
// completes the summary key.
const (
	prefixSummary     = 'r'
	prefixDropRound   = 'x'
	prefixDropBucket  = 'y'
	prefixProvisional = 'p'
	prefixOffset      = 'a'
	prefixMarker      = 'm'
	prefixFault       = 'c'
	prefixTotals      = 'l'
	prefixErasure     = 'd'
	prefixEnd         = 's'
	prefixExpiry      = 'e'
	prefixWriteState  = 'w'
)

const summaryKeyBytes = 1 + 8 + len(id.Trace{})

func summaryKey(start int64, t id.Trace) []byte {
	key := make([]byte, summaryKeyBytes)
	key[0] = prefixSummary
	binary.BigEndian.PutUint64(key[1:], ^uint64(start))
	copy(key[1+8:], t[:])
	return key
}

func hourOf(t time.Time) uint64 { return uint64(t.Unix()) / 3600 }

func dropRoundKey(hour, number uint64) []byte { return numbersKey(prefixDropRound, hour, number) }

func dropBucketKey(hour, bucket uint64) []byte { return numbersKey(prefixDropBucket, hour, bucket) }

func numbersKey(prefix byte, a, b uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{prefix}, a), b)
}

func provisionalKey(t model.TraceKey) []byte {
	return append(append([]byte{prefixProvisional}, t.ID[:]...), t.Tenant...)
}

func totalsKey(tenant string) []byte { return append([]byte{prefixTotals}, tenant...) }

func erasureKey(tenant string) []byte { return append([]byte{prefixErasure}, tenant...) }

func offsetKey(sender string) []byte { return append([]byte{prefixOffset}, sender...) }

func faultKey(tenant string, slot uint64) []byte {
	key := append(append([]byte{prefixFault}, tenant...), 0)
	return binary.BigEndian.AppendUint64(key, slot)
}

// traceRecord is the Pebble value of a trace.
type traceRecord struct {
	summary *model.TraceSummary
	// locations lists the chunks in commit order.
	locations []blockstore.Location
}

const (
	// compressedRecord precedes the S2 encoding of a record. A plain record starts with its number of
	// locations, which is not zero.
	compressedRecord = 0
	// minCompressedBytes is the size from which a record is compressed. It then repeats enough names to
	// shrink by about half. Pebble compresses its tables, but neither its WAL nor its memtables.
	minCompressedBytes = 768
)

// recordEncoder encodes records, reusing its buffers.
type recordEncoder struct{ plain, compressed []byte }

// encode returns the Pebble value of s, which is valid until the next call.
func (e *recordEncoder) encode(s *traceRecord) (value []byte, err error) {
	b := binary.AppendUvarint(e.plain[:0], uint64(len(s.locations)))
	for _, p := range s.locations {
		b = binary.AppendUvarint(b, p.Segment)
		b = binary.AppendUvarint(binary.AppendUvarint(b, p.Offset), uint64(p.Index))
	}

	e.plain, err = model.AppendSummary(b, s.summary)
	if err != nil || len(e.plain) < minCompressedBytes {
		return e.plain, err
	}

	n := 1 + s2.MaxEncodedLen(len(e.plain))
	e.compressed = slices.Grow(e.compressed[:0], n)[:n]
	e.compressed[0] = compressedRecord
	block := s2.Encode(e.compressed[1:], e.plain)

	return e.compressed[:1+len(block)], nil
}

// plainRecord returns the uncompressed form of a Pebble value. It aliases value or *buffer, which it grows.
func plainRecord(value []byte, buffer *[]byte) ([]byte, error) {
	if len(value) == 0 || value[0] != compressedRecord {
		return value, nil
	}

	plain, err := s2.Decode((*buffer)[:cap(*buffer)], value[1:])
	if err != nil {
		return nil, errors.Join(model.ErrCorruptSummary, err)
	}

	*buffer = plain
	return plain, nil
}

// parseRecord is the inverse of recordEncoder.encode. The result does not alias value.
func parseRecord(value []byte) (*traceRecord, error) {
	plain, err := plainRecord(value, new([]byte))
	if err != nil {
		return nil, err
	}

	r, s := codec.Reader{Buf: plain}, new(traceRecord)
	s.locations = readLocations(&r, nil)
	if r.Failed || len(s.locations) == 0 {
		return nil, model.ErrCorruptSummary
	}

	s.summary, err = model.ParseSummary(r.Buf)
	return s, err
}

// readLocations decodes chunk locations and appends them.
func readLocations(r *codec.Reader, to []blockstore.Location) []blockstore.Location {
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		to = append(to, blockstore.Location{Segment: r.Uvarint(), Offset: r.Uvarint(), Index: uint32(r.Uvarint())})
	}
	return to
}
