package blockstore

import (
	"sync"
	"weak"
)

// maxRecentBlocks covers the blocks that hold a few seconds of traces, which are often read together.
const maxRecentBlocks = 16

// recentBlocks avoids decompressing a block for each of its chunks. Its references are weak, so an
// idle store retains no data. The zero value is ready and safe for concurrent use.
type recentBlocks struct {
	mu     sync.Mutex
	blocks [maxRecentBlocks]weak.Pointer[block]
	next   int
}

// decompress is like b.decompress, but b.data may be shared. The stored checksum is always verified.
func (r *recentBlocks) decompress(b *block) error {
	if b.data != nil {
		return nil
	}
	if b.data = r.find(b); b.data != nil {
		return b.segment.readBody(&b.header, nil)
	}
	if err := b.decompress(); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	r.blocks[r.next], r.next = weak.Make(b), (r.next+1)%maxRecentBlocks
	return nil
}

// find returns the chunk data of b, or nil.
func (r *recentBlocks) find(b *block) [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, p := range r.blocks {
		if other := p.Value(); other != nil && other.segment == b.segment && other.header == b.header {
			return other.data
		}
	}
	return nil
}
