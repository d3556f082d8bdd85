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

		fill(tail, pool, 1, 16)
		require.Zero(t, throttleTime(t.Context(), tail), "no delay up to a quarter of the cache")

		fill(tail, pool, 17, 4)
		require.Zero(t, throttleTime(t.Context(), tail), "the lag has just begun")

		time.Sleep(maxPause)
		require.Zero(t, throttleTime(t.Context(), tail), "no delay for a stalled reader")

		read(1)

		waited := make(chan time.Duration, 1)
		go func() { waited <- throttleTime(t.Context(), tail) }()

		for p := uint64(2); p <= 12; p++ {
			synctest.Wait()
			require.Empty(t, waited, "throttle returned with the reader at %d", p)
			read(p)
		}
		require.Zero(t, <-waited, "the wait ends when the reader catches up")

		fill(tail, pool, 21, 20)
		require.Zero(t, throttleTime(t.Context(), tail))

		time.Sleep(maxPause / 2)
		read(13)
		require.Zero(t, throttleTime(t.Context(), tail), "no delay for a pause of the reader")

		time.Sleep(maxPause / 2)
		read(14)
		require.Equal(t, maxThrottle, throttleTime(t.Context(), tail), "the wait is bounded")

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.Zero(t, throttleTime(ended, tail))

		fill(tail, pool, 41, 60)
		_, ok := tail.take(t.Context(), 15, true)
		require.False(t, ok, "the record was evicted")
		require.Equal(t, maxThrottle, throttleTime(t.Context(), tail), "a reader just outside the cache still throttles")

		fill(tail, pool, 101, maxThrottleLag*64)
		require.Zero(t, throttleTime(t.Context(), tail), "no delay for a reader that is far behind")
		tail.clear()
	})
}

func TestThrottleByRecordCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := &buffer.Pool{}
		tail := newTailCache(0, 32<<20, 1)
		fill(tail, pool, 1, 10+tailSlots/4)
		require.Zero(t, throttleTime(t.Context(), tail))

		time.Sleep(maxPause)

		s, ok := tail.take(t.Context(), 1, true)
		require.True(t, ok)
		s.buffer.Release()

		require.Equal(t, maxThrottle, throttleTime(t.Context(), tail))
		tail.clear()
	})
}

// throttleTime returns the delay of one append on the clock of synctest.
func throttleTime(ctx context.Context, tail *tailCache) time.Duration {
	start := time.Now()
	tail.throttle(ctx)
	return time.Since(start)
}

func filled(pool *buffer.Pool, n int, value byte) *buffer.Buffer {
	b := pool.Get(n)
	b.Bytes = append(b.Bytes, bytes.Repeat([]byte{value}, n)...)
	return b
}
