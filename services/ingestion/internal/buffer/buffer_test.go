package buffer

import (
	"bytes"
	"cmp"
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

func filled(pool *Pool, n int, value byte) *Buffer {
	b := pool.Get(n)
	b.Bytes = append(b.Bytes, bytes.Repeat([]byte{value}, n)...)
	return b
}

func TestLastReleaseRecyclesBuffer(t *testing.T) {
	var freed [][]byte
	pool := &Pool{OnFree: func(b []byte) { freed = append(freed, b) }}
	b := filled(pool, 5000, 1)
	other := b.Retain()
	b.Release()
	require.Empty(t, freed)
	other.Release()
	require.Len(t, freed, 1)
	require.Empty(t, pool.Get(4097).Bytes)

	pool.OnFree = nil
	allocs := testing.AllocsPerRun(100, func() { pool.Get(4097).Release() })
	require.Zero(t, allocs, "buffers are reused")
	(*Buffer)(nil).Release()
}

func TestIdleBuffersAreFreed(t *testing.T) {
	var pool Pool
	b := pool.Get(1 << 20)
	idle := weak.Make(b)
	b.Release()
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its values for one cycle
	require.Nil(t, idle.Value())
	runtime.KeepAlive(&pool)
}

func TestGrowPreservesContents(t *testing.T) {
	pool := &Pool{}
	b := filled(pool, 4096, 7)
	require.Same(t, b, b.Grow(0))
	b = b.Grow(1)
	require.GreaterOrEqual(t, cap(b.Bytes), 4097)
	require.Equal(t, bytes.Repeat([]byte{7}, 4096), b.Bytes)
}

func TestSizeClassesWasteAtMostAnEighth(t *testing.T) {
	capacities := map[int]int{}
	for n := minBytes; n <= maxBytes; n += 1 + n/1000 {
		class, capacity := sizeClass(n)
		require.GreaterOrEqual(t, capacity, n)
		require.LessOrEqual(t, capacity, n+n/8)
		require.Less(t, class, len(Pool{}.free))
		require.Equal(t, cmp.Or(capacities[class], capacity), capacity, "a class has one capacity")
		capacities[class] = capacity
		released, _ := sizeClass(capacity)
		require.Equal(t, class, released)
	}
}

func TestShrinkReleasesUnusedCapacity(t *testing.T) {
	const jsonBytes, protobufBytes = 480_000, 170_000

	b := filled(&Pool{}, jsonBytes, 1)
	b.Bytes = b.Bytes[:protobufBytes]

	shrunk := b.Shrink()
	require.Equal(t, bytes.Repeat([]byte{1}, protobufBytes), shrunk.Bytes)
	require.InEpsilon(t, protobufBytes, cap(shrunk.Bytes), 0.125)
	require.Same(t, shrunk, shrunk.Shrink())
}
