package wal

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// hiccup is a disk of which some reads fail.
type hiccup struct {
	*memory
	left atomic.Int32
}

type hiccupFile struct {
	file
	d *hiccup
}

func (d *hiccup) wrap(f file, err error) (file, error) {
	if err != nil {
		return nil, err
	}
	return &hiccupFile{f, d}, nil
}

func (d *hiccup) Create(name string, size int64) (file, error) {
	return d.wrap(d.memory.Create(name, size))
}

func (d *hiccup) Open(name string) (file, error) { return d.wrap(d.memory.Open(name)) }

func (f *hiccupFile) ReadAt(b []byte, at int64) (int, error) {
	if at >= headerBytes && f.d.left.Load() > 0 {
		f.d.left.Add(-1)
		return 0, syscall.EIO
	}
	return f.file.ReadAt(b, at)
}

func TestReadsThatFailForAMomentLoseNothing(t *testing.T) {
	d, o := &hiccup{memory: newMemory()}, Options{SegmentBytes: 1 << 20}
	require.NoError(t, o.complete())
	l, err := open(d, o)
	require.NoError(t, err)
	for range 100 {
		put(t, l, 1, "record")
	}
	r := l.Reader(1)
	for p := range uint64(100) {
		if p == 50 {
			d.left.Store(2)
		}
		rec, err := r.Next(t.Context())
		require.NoError(t, err)
		require.Equal(t, p+1, rec.Position)
	}
	require.NoError(t, l.Close())
	d.left.Store(2)
	l, err = open(d, o)
	require.NoError(t, err)
	require.Len(t, rest(t, l, 1), 100)
	require.Zero(t, l.Stats().Damaged)
	require.NoError(t, l.Close())
}
