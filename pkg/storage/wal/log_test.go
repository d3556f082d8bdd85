package wal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirEnv); dir != "" {
		os.Exit(appendUntilKilled(dir))
	}
	goleak.VerifyTestMain(m)
}

// openLog opens a log with small segments and closes it when the test ends.
func openLog(t testing.TB, dir string, o Options) *Log {
	t.Helper()
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 4096
	}

	l, err := Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func mustAppend(t testing.TB, l *Log, weight int, data string) uint64 {
	t.Helper()

	p, err := l.Append(context.Background(), weight, []byte(data))
	require.NoError(t, err)
	return p
}

func mustReadAll(t require.TestingT, l *Log, from uint64) []Record {
	out, err := readAll(l, from)
	require.NoError(t, err)
	return out
}

// readAll returns all records at or after position from.
func readAll(l *Log, from uint64) (out []Record, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // Next still returns available records

	r := l.Reader(from)
	for {
		rec, err := r.Next(ctx)
		switch {
		case errors.Is(err, context.Canceled):
			return out, nil
		case err != nil:
			return nil, err
		}

		out = append(out, rec)
	}
}

func TestAppendAndRead(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{})
	p, err := l.Append(t.Context(), 3, []byte("he"), nil, []byte("llo"))
	require.NoError(t, err)
	require.Equal(t, uint64(1), p)
	require.Equal(t, uint64(2), mustAppend(t, l, 0, ""))
	require.Equal(t, uint64(3), mustAppend(t, l, 4, "x"))
	require.Equal(t, []Record{{1, 3, 3, []byte("hello")}, {2, 0, 3, nil}, {3, 4, 7, []byte("x")}}, mustReadAll(t, l, 1))
	require.Len(t, mustReadAll(t, l, 3), 1)
}

func TestPositionsContinueAfterFullRelease(t *testing.T) {
	dir := t.TempDir()
	for round := range uint64(4) {
		l, err := Open(dir, Options{SegmentBytes: 4096})
		require.NoError(t, err)
		require.Equal(t, round*20, l.Released())

		for i := range uint64(20) {
			require.Equal(t, round*20+i+1, mustAppend(t, l, 2, string(make([]byte, 900))))
		}
		require.NoError(t, l.Release(1<<60))
		s := l.Stats()
		require.Equal(t, Stats{
			Bytes: s.Bytes, Segments: 1, Spares: s.Spares, Position: 20 * (round + 1), Total: 40 * (round + 1),
			Released: 20 * (round + 1), Records: 20, Syncs: 20,
		}, s)
		require.NoError(t, l.Close())
	}
}

func TestReaderBlocksUntilAppendOrClose(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{})
	got := make(chan error)
	go func() {
		r := l.Reader(0)
		rec, err := r.Next(t.Context())
		if err == nil && string(rec.Data) != "late" {
			err = fmt.Errorf("read %q", rec.Data)
		}
		got <- err

		_, err = r.Next(t.Context())
		got <- err
	}()
	mustAppend(t, l, 1, "late")
	require.NoError(t, <-got)
	require.NoError(t, l.Close())
	require.ErrorIs(t, <-got, ErrClosed)
	_, err := l.Append(t.Context(), 1, nil)
	require.ErrorIs(t, err, ErrClosed)
	require.ErrorIs(t, l.Release(1), ErrClosed)
}

func TestReaderUsesAlloc(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{})
	mustAppend(t, l, 1, "first")
	mustAppend(t, l, 1, "the second")
	r := l.Reader(0)
	buf := make([]byte, 64)
	r.Alloc = func(n int) []byte { return buf[:n] }
	for _, want := range []string{"first", "the second"} {
		rec, err := r.Next(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, string(rec.Data))
		require.Same(t, &buf[0], &rec.Data[0])
	}
	require.NoError(t, l.Close())
}

func TestFullLogRejectsUntilRelease(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{MaxBytes: 3 * 4096})
	data := string(make([]byte, 1800))
	for range 6 {
		mustAppend(t, l, 1, data)
	}

	_, err := l.Append(t.Context(), 1, []byte(data))
	require.ErrorIs(t, err, ErrFull)
	require.NoError(t, l.Release(1))
	_, err = l.Append(t.Context(), 1, []byte(data))
	require.ErrorIs(t, err, ErrFull, "record 2 still needs the segment")
	require.NoError(t, l.Release(2))
	require.Equal(t, uint64(7), mustAppend(t, l, 1, data))
	require.Len(t, mustReadAll(t, l, 3), 5)
	require.LessOrEqual(t, l.Stats().Bytes, int64(3*4096))
}

func TestInvalidInput(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{MaxRecordBytes: 10})
	_, err := l.Append(t.Context(), 1, make([]byte, 11))
	require.ErrorIs(t, err, ErrTooLarge)
	_, err = l.Append(t.Context(), -1, nil)
	require.ErrorContains(t, err, "weight must not be negative, got -1")
	_, err = Open(t.TempDir(), Options{SegmentBytes: 100, MaxBytes: 1, Sync: 9, SyncPeriod: -1})
	for _, field := range []string{"segment size must be between 4096", "maximum size must", "sync policy must", "sync period must be positive, got -1ns"} {
		require.ErrorContains(t, err, field)
	}
}

func TestSyncPolicyTextRoundTrip(t *testing.T) {
	for _, want := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		text := []byte(want.String())
		var got SyncPolicy
		require.NoError(t, got.UnmarshalText(text))
		require.Equal(t, want, got)
	}
	var s SyncPolicy
	require.EqualError(t, s.UnmarshalText([]byte("never")), `sync policy must be always, interval or none, got "never"`)
	require.Equal(t, "SyncPolicy(9)", SyncPolicy(9).String())
}

func TestDirectoryIsLocked(t *testing.T) {
	dir := t.TempDir()
	openLog(t, dir, Options{})
	_, err := Open(dir, Options{})
	require.ErrorIs(t, err, ErrLocked)
}

func TestUnknownSegmentVersionIsRejected(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, Options{})
	mustAppend(t, l, 1, "x")
	require.NoError(t, l.Close())

	path := filepath.Join(dir, segmentName(1))
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	byteOrder.PutUint32(b[8:], version+1)
	byteOrder.PutUint32(b[12:], blockChecksum(b[:headerBytes]))
	require.NoError(t, os.WriteFile(path, b, 0o600))

	_, err = Open(dir, Options{})
	require.ErrorContains(t, err, "unsupported WAL format version 2, expected 1")
}

func TestConcurrentAppends(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		dir := t.TempDir()
		l := openLog(t, dir, Options{SegmentBytes: 64 << 10, Sync: policy})
		want := make([]map[uint64]string, 8)
		var wg sync.WaitGroup
		for g := range want {
			want[g] = make(map[uint64]string)
			wg.Go(func() {
				for i := range 100 {
					data := fmt.Sprintf("%d/%d/%s", g, i, bytes.Repeat([]byte{'x'}, i*7))
					p, err := l.Append(context.Background(), 1, []byte(data))
					if err != nil {
						t.Error(err)
						return
					}

					want[g][p] = data
				}
			})
		}

		read := make(chan int)
		go func() {
			r, n := l.Reader(1), 0
			for ; n < 800; n++ {
				if _, err := r.Next(context.Background()); err != nil {
					break
				}
			}
			read <- n
		}()
		wg.Wait()
		require.Equal(t, 800, <-read)
		require.NoError(t, l.Close())
		l = openLog(t, dir, Options{SegmentBytes: 64 << 10})
		records := mustReadAll(t, l, 1)
		require.Len(t, records, 800)

		for i, rec := range records {
			require.Equal(t, uint64(i+1), rec.Position)
			require.Equal(t, uint64(i+1), rec.Total)

			for _, m := range want {
				if data, ok := m[rec.Position]; ok {
					require.Equal(t, data, string(rec.Data))
				}
			}
		}
		require.NoError(t, l.Close())
	}
}

// poolDropsItems reports whether sync.Pool discards items, as it does under the race detector.
func poolDropsItems() bool {
	var p sync.Pool
	for range 1000 {
		p.Put(new(int))
		if p.Get() == nil {
			return true
		}
	}
	return false
}

func TestAppendDoesNotAllocate(t *testing.T) {
	l := openLog(t, t.TempDir(), Options{SegmentBytes: 8 << 20, Sync: SyncNone})
	header, payload := make([]byte, 13), make([]byte, 8<<10)
	ctx := context.Background()
	n := testing.AllocsPerRun(200, func() {
		if _, err := l.Append(ctx, 1, header, payload); err != nil {
			t.Error(err)
		}
	})
	if poolDropsItems() {
		require.LessOrEqual(t, n, 1.0, "the pool drops one request in four")
		return
	}
	require.Zero(t, n)
}
