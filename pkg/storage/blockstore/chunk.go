package blockstore

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// Chunk is the unit of storage.
type Chunk struct {
	ID id.Trace
	// Start is in Unix nanoseconds and Duration in nanoseconds.
	Start, Duration int64
	// Terms are uniformly distributed hashes of the searchable values; see Term. Nil means unknown
	// and matches every search.
	Terms []uint64
	// Data must not exceed MaxChunkBytes.
	Data []byte
}

// MaxChunkBytes is the maximum size of a chunk's data.
const MaxChunkBytes = 1 << 30

// Term hashes a pair of strings in a caller-defined namespace. Terms are persisted, so the hash
// function must not change.
func Term(kind uint64, a, b []byte) uint64 {
	h := (xxhash.Sum64(a)+kind)*0x9e3779b97f4a7c15 ^ xxhash.Sum64(b)
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>32
}

// AppendTo appends the encoded chunk to dst. Callers use it to persist unflushed chunks:
//
//	ID | start, duration (varints) | term count + 1, or 0 if unknown | terms | S2-compressed data
func (c *Chunk) AppendTo(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendVarint(append(dst, c.ID[:]...), c.Start), c.Duration)
	if c.Terms == nil {
		dst = append(dst, 0)
	} else {
		dst = binary.AppendUvarint(dst, uint64(len(c.Terms))+1)
	}

	for _, t := range c.Terms {
		dst = binary.LittleEndian.AppendUint64(dst, t)
	}
	return append(dst, s2.Encode(nil, c.Data)...)
}

// ErrCorruptChunk is returned by ParseChunk for malformed input.
var ErrCorruptChunk = errors.New("unflushed chunk is corrupt")

// ParseChunk decodes the output of AppendTo. It does not retain b.
func ParseChunk(b []byte) (c Chunk, err error) {
	if len(b) < len(c.ID) {
		return c, ErrCorruptChunk
	}

	r := codec.Reader{Buf: b[copy(c.ID[:], b):]} // truncation leaves r empty, which s2.Decode rejects
	c.Start, c.Duration = r.Varint(), r.Varint()
	terms := r.Uvarint()
	if terms > uint64(len(r.Buf)/8)+1 {
		return c, ErrCorruptChunk
	}
	if terms > 0 {
		c.Terms = make([]uint64, terms-1)
	}

	for i := range c.Terms {
		c.Terms[i] = binary.LittleEndian.Uint64(r.Next(8))
	}
	if c.Data, err = s2.Decode(nil, r.Buf); err != nil {
		return c, ErrCorruptChunk
	}
	return c, nil
}
