package buffer

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func filled(pool *Pool, n int, value byte) *Buffer {
	b := pool.Get(n)
	b.Bytes = append(b.Bytes, bytes.Repeat([]byte{value}, n)...)
	return b
}

func TestLastReleaseRecyclesBuffer(t *testing.T) {
	var freed [][]byte
	pool := &Pool{MaxIdleBytes: 1 << 13, OnFree: func(b []byte) { freed = append(freed, b) }}
	b := filled(pool, 5000, 1)
	other := b.Retain()
	b.Release()
	require.Empty(t, freed)
	other.Release()
	require.Len(t, freed, 1)
	require.Same(t, b, pool.Get(4097), "the buffer is reused")
	require.EqualValues(t, 0, pool.idleBytes)

	large := pool.Get(1<<maxClass + 1)
	large.Release()
	require.EqualValues(t, 0, pool.idleBytes, "oversized buffers are not pooled")
	first, useHTTP2 := pool.Get(1<<13), pool.Get(1<<13)
	first.Release()
	useHTTP2.Release()
	require.EqualValues(t, 1<<13, pool.idleBytes, "the pool stays within its limit")
	(*Buffer)(nil).Release()
}

func TestGrowPreservesContents(t *testing.T) {
	pool := &Pool{MaxIdleBytes: 1 << 20}
	b := filled(pool, 4096, 7)
	require.Same(t, b, b.Grow(0))
	b = b.Grow(1)
	require.GreaterOrEqual(t, cap(b.Bytes), 4097)
	require.Equal(t, bytes.Repeat([]byte{7}, 4096), b.Bytes)
}
