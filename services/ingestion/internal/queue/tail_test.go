package queue

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

func TestTailCacheConcurrentReaders(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		pool := &buffer.Pool{}
		readers := rapid.IntRange(1, 3).Draw(rt, "followers")
		first := rapid.Uint64Range(1, 1<<40).Draw(rt, "first")
		tail := newTailCache(first-1, rapid.Int64Range(0, 1<<16).Draw(rt, "limit"), readers)
		n := rapid.IntRange(1, 200).Draw(rt, "records")
		order := rapid.Permutation(seq(n)).Draw(rt, "order")
		var wg sync.WaitGroup

		for range readers {
			wg.Go(func() {
				for i := range n {
					s, ok := tail.take(context.Background(), first+uint64(i), false)
					if !ok {
						continue // evicted
					}

					for _, b := range s.payload {
						if b != byte(i) {
							t.Errorf("record %d holds %d", i, b)
						}
					}
					s.buffer.Release()
				}
			})
		}

		for _, i := range order {
			b := filled(pool, 1+i*13%4096, byte(i))
			tail.put(slot{position: first + uint64(i), items: 1, payload: b.Bytes, buffer: b})
			b.Release()
		}
		wg.Wait()
		if tail.held > tail.limit {
			rt.Fatalf("%d bytes are held, want at most %d", tail.held, tail.limit)
		}
		tail.clear()
		require.Zero(rt, tail.held)
	})
}

func seq(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

func TestTailCacheMisses(t *testing.T) {
	pool := &buffer.Pool{}
	tail := newTailCache(7, 0, 1)
	b := filled(pool, 10, 1)
	tail.put(slot{position: 8, payload: b.Bytes, buffer: b})
	b.Release()

	_, ok := tail.take(t.Context(), 8, true)
	require.False(t, ok)
	_, ok = tail.take(t.Context(), 3, true)
	require.False(t, ok, "position predates the cache")
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	_, ok = tail.take(ended, 9, true)
	require.False(t, ok)
}

// fill puts n records of 1 KiB, starting at position first.
func fill(tail *tailCache, pool *buffer.Pool, first uint64, n int) {
	for i := range uint64(n) {
		b := filled(pool, 1<<10, 0)
		tail.put(slot{position: first + i, items: 1, payload: b.Bytes, buffer: b})
		b.Release()
	}
}

func TestThrottleByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := &buffer.Pool{}
		tail := newTailCache(0, 64<<10, 2) // a second reader keeps taken records cached
		read := func(position uint64) {
			s, ok := tail.take(t.Context(), position, true)
			require.True(t, ok)
			s.buffer.Release()
		}
		start := time.Now()
		fill(tail, pool, 1, 16)
		tail.throttle(t.Context())
		require.Zero(t, time.Since(start), "no delay up to a quarter of the cache")

		fill(tail, pool, 17, 4)

		waiting := make(chan struct{})
		go func() { tail.throttle(t.Context()); close(waiting) }()
		synctest.Wait()

		for p := uint64(1); p <= 12; p++ {
			select {
			case <-waiting:
				t.Fatalf("throttle returned with the reader at %d", p)
			default:
			}
			read(p)
		}
		<-waiting
		require.Zero(t, time.Since(start), "the wait ends when the reader catches up")

		fill(tail, pool, 21, 20)
		read(13)
		tail.throttle(t.Context())
		require.Equal(t, maxThrottle, time.Since(start), "the wait is bounded")

		for range 2 * stallTimeout / maxThrottle {
			tail.throttle(t.Context())
		}
		require.Equal(t, stallTimeout, time.Since(start), "no delay for a stalled reader")

		start = time.Now()
		read(14)

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		tail.throttle(ended)
		require.Zero(t, time.Since(start))

		fill(tail, pool, 41, 60)
		_, ok := tail.take(t.Context(), 15, true)
		require.False(t, ok, "the record was evicted")
		tail.throttle(t.Context())
		require.Equal(t, maxThrottle, time.Since(start), "a reader just outside the cache still throttles")
		_, _ = tail.take(t.Context(), 16, true)
		fill(tail, pool, 101, maxThrottleLag*64)
		tail.throttle(t.Context())
		require.Equal(t, maxThrottle, time.Since(start), "no delay for a reader that is far behind")
		tail.clear()
	})
}

func TestThrottleByRecordCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := &buffer.Pool{}
		tail := newTailCache(0, 32<<20, 1)
		fill(tail, pool, 1, 10)
		s, ok := tail.take(t.Context(), 1, true)
		require.True(t, ok)
		s.buffer.Release()

		start := time.Now()
		tail.throttle(t.Context())
		require.Zero(t, time.Since(start))
		fill(tail, pool, 11, tailSlots/4)
		tail.throttle(t.Context())
		require.Equal(t, maxThrottle, time.Since(start))
		tail.clear()
	})
}

func filled(pool *buffer.Pool, n int, value byte) *buffer.Buffer {
	b := pool.Get(n)
	b.Bytes = append(b.Bytes, bytes.Repeat([]byte{value}, n)...)
	return b
}
