// Package buffer provides pooled, reference-counted request buffers, which the receiver, the queue
// and the consumers share without copying.
package buffer

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	minClass = 12 // size classes are powers of two
	maxClass = 26 // twice the largest allowed request
)

// Buffer is a reference-counted byte slice. The last Release returns it to its pool.
type Buffer struct {
	Bytes []byte
	refs  atomic.Int32
	pool  *Pool
}

// Pool recycles buffers, because faulting in and zeroing new pages costs more than processing a
// request. It is safe for concurrent use.
type Pool struct {
	MaxIdleBytes int64 // maximum total size of idle buffers

	mu        sync.Mutex // guards the fields below
	idleBytes int64
	free      [maxClass + 1][]*Buffer // by size class
	OnFree    func([]byte)            // optional test hook, called on the last Release
}

// Get returns an empty buffer with capacity for at least n bytes. The caller must release it.
func (p *Pool) Get(n int) *Buffer {
	class := max(bits.Len(uint(max(n, 1)-1)), minClass)
	if class > maxClass {
		return p.Adopt(make([]byte, 0, n))
	}
	p.mu.Lock()
	if last := len(p.free[class]) - 1; last >= 0 {
		b := p.free[class][last]
		p.free[class][last] = nil
		p.free[class] = p.free[class][:last]
		p.idleBytes -= 1 << class
		p.mu.Unlock()
		return p.acquire(b)
	}
	p.mu.Unlock()
	return p.Adopt(make([]byte, 0, 1<<class))
}

// Adopt returns a buffer that takes ownership of data. The caller must release it.
func (p *Pool) Adopt(data []byte) *Buffer { return p.acquire(&Buffer{Bytes: data, pool: p}) }

func (p *Pool) acquire(b *Buffer) *Buffer {
	b.refs.Store(1)
	return b
}

// Retain adds a reference and returns b.
func (b *Buffer) Retain() *Buffer {
	b.refs.Add(1)
	return b
}

// Release drops a reference. It does nothing if b is nil.
func (b *Buffer) Release() {
	if b == nil || b.refs.Add(-1) > 0 {
		return
	}
	p, size := b.pool, int64(cap(b.Bytes))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.OnFree != nil {
		p.OnFree(b.Bytes)
	}
	b.Bytes = b.Bytes[:0]
	class := bits.Len64(uint64(size)) - 1
	if p.idleBytes+size > p.MaxIdleBytes || size != 1<<class || class < minClass || class > maxClass {
		return
	}
	p.idleBytes += size
	p.free[class] = append(p.free[class], b)
}

// Grow returns a buffer with the contents of b and capacity for n more bytes. If that requires a
// copy, it releases b.
func (b *Buffer) Grow(n int) *Buffer {
	if cap(b.Bytes)-len(b.Bytes) >= n {
		return b
	}
	grown := b.pool.Get(len(b.Bytes) + n)
	grown.Bytes = append(grown.Bytes, b.Bytes...)
	b.Release()
	return grown
}
