package blockstore

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
)

// Piece is what is stored.
type Piece struct {
	ID id.Trace
	// Start in Unix ns and Duration in ns: what searches are bounded by.
	Start, Duration int64
	// Terms are hashes, even in all bits, of what the piece can be found by. Nil means that they are not known: then any
	// search looks at it.
	Terms []uint64
	// Data, at most MaxData bytes.
	Data []byte
}

// MaxData bounds the data of a piece.
const MaxData = 1 << 30

// Term is a hash for what a piece has: two texts of a kind that its owner numbers. Owners keep it on disk.
func Term(kind uint64, a, b []byte) uint64 {
	h := (xxhash.Sum64(a)+kind)*0x9e3779b97f4a7c15 ^ xxhash.Sum64(b)
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>32
}

// AppendTo writes a piece, for the owner of one that does not fill a block:
//
//	id, start and duration as varints, number of terms + 1 or 0 where they are not known, terms, data in an s2 block
func (p *Piece) AppendTo(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendVarint(append(dst, p.ID[:]...), p.Start), p.Duration)
	if p.Terms == nil {
		dst = append(dst, 0)
	} else {
		dst = binary.AppendUvarint(dst, uint64(len(p.Terms))+1)
	}
	for _, t := range p.Terms {
		dst = binary.LittleEndian.AppendUint64(dst, t)
	}
	return append(dst, s2.Encode(nil, p.Data)...)
}

// ErrPiece says that bytes are not what AppendTo writes.
var ErrPiece = errors.New("a piece that does not fill a block is damaged")

// ParsePiece reads what AppendTo writes; it keeps nothing of b. The error is ErrPiece.
func ParsePiece(b []byte) (p Piece, err error) {
	if len(b) < len(p.ID) {
		return p, ErrPiece
	}
	r := reader{b[copy(p.ID[:], b):]} // where it is cut, no data is left
	p.Start, p.Duration = r.varint(), r.varint()
	terms := r.uvarint()
	if terms > uint64(len(r.b)/8)+1 {
		return p, ErrPiece
	}
	if terms > 0 {
		p.Terms = make([]uint64, terms-1)
	}
	for i := range p.Terms {
		p.Terms[i] = binary.LittleEndian.Uint64(r.bytes(8))
	}
	if p.Data, err = s2.Decode(nil, r.b); err != nil {
		return p, ErrPiece
	}
	return p, nil
}
