package embedded

import (
	"encoding/binary"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Pebble key layout. Numbers are big-endian, and ^start sorts the newest trace first.
//
//	"r" ^start digest            → chunk locations, summary
//	"x" hour number              → sorted digests of the traces dropped by one commit
//	"y" hour bucket              → unsorted digests from many commits
//	"e" segment time             → start and digest of each trace written by one commit
//	"p" trace tenant             → provisional proposal
//	"a" sender                   → position, spans
//	"m" sender 0 position trace  → traces and their spans, from one commit
//	"c" tenant 0 slot            → last report number, ControlFault
//	"b" index                    → unflushed chunk (written by blockdb)
//	"l" tenant                   → totals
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
	prefixEnd         = 's'
	prefixExpiry      = 'e'
	prefixWriteState  = 'w'
)

func summaryKey(start int64, t id.Trace) []byte {
	key := make([]byte, 1+8+len(t))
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

func appendRecord(dst []byte, s *traceRecord) ([]byte, error) {
	dst = binary.AppendUvarint(dst, uint64(len(s.locations)))
	for _, p := range s.locations {
		dst = binary.AppendUvarint(dst, p.Segment)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, p.Offset), uint64(p.Index))
	}
	return model.AppendSummary(dst, s.summary)
}

// parseRecord is the inverse of appendRecord. The result does not alias b.
func parseRecord(b []byte) (*traceRecord, error) {
	r, s := codec.Reader{Buf: b}, new(traceRecord)
	s.locations = readLocations(&r, nil)
	if r.Failed || len(s.locations) == 0 {
		return nil, model.ErrCorruptSummary
	}
	var err error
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
