package blockstore

import (
	"slices"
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

// read returns a copy of a chunk of b, and takes ownership of b. The stored checksum is always verified.
func (r *recentBlocks) read(b *block, index uint32, buffers *sync.Pool) ([]byte, error) {
	if b.data != nil {
		return slices.Clone(b.data[index]), nil
	}

	if data, ok := r.find(b, index); ok {
		if err := b.segment.readBody(&b.header, nil); err != nil {
			return nil, err
		}
		return data, nil
	}

	if err := b.decompress(buffers); err != nil {
		return nil, err
	}

	data := slices.Clone(b.data[index])

	r.mu.Lock()
	defer r.mu.Unlock()

	if evicted := r.blocks[r.next].Value(); evicted != nil {
		evicted.release(buffers)
	}

	r.blocks[r.next] = weak.Make(b)
	r.next = (r.next + 1) % maxRecentBlocks
	return data, nil
}

// find returns a copy of a chunk of b if the block is cached.
func (r *recentBlocks) find(b *block, index uint32) (data []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, p := range r.blocks {
		if other := p.Value(); other != nil && other.segment == b.segment && other.header == b.header {
			return slices.Clone(other.data[index]), true
		}
	}
	return nil, false
}
