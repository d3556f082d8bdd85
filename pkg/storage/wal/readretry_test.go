package wal

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// flakyDisk fails a given number of reads.
type flakyDisk struct {
	*memDisk
	failures atomic.Int32
}

type flakyFile struct {
	file
	d *flakyDisk
}

func (d *flakyDisk) wrap(f file, err error) (file, error) {
	if err != nil {
		return nil, err
	}
	return &flakyFile{f, d}, nil
}

func (d *flakyDisk) Create(name string, size int64) (file, error) {
	return d.wrap(d.memDisk.Create(name, size))
}

func (d *flakyDisk) Open(name string) (file, error) { return d.wrap(d.memDisk.Open(name)) }

func (f *flakyFile) ReadAt(b []byte, at int64) (int, error) {
	if at >= headerBytes && f.d.failures.Load() > 0 {
		f.d.failures.Add(-1)
		return 0, syscall.EIO
	}
	return f.file.ReadAt(b, at)
}

func TestTransientReadErrorsAreRetried(t *testing.T) {
	d, o := &flakyDisk{memDisk: newMemDisk()}, Options{SegmentBytes: 1 << 20}
	require.NoError(t, o.normalize())
	l, err := open(d, o)
	require.NoError(t, err)

	for range 100 {
		mustAppend(t, l, 1, "record")
	}

	r := l.Reader(1)
	for p := range uint64(100) {
		if p == 50 {
			d.failures.Store(2)
		}

		rec, err := r.Next(t.Context())
		require.NoError(t, err)
		require.Equal(t, p+1, rec.Position)
	}
	require.NoError(t, l.Close())
	d.failures.Store(2)
	l, err = open(d, o)
	require.NoError(t, err)
	require.Len(t, mustReadAll(t, l, 1), 100)
	require.Zero(t, l.Stats().Corruptions)
	require.NoError(t, l.Close())
}
