package pebbledb

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// fullFS makes writes stop halfway while full is set, and signals each such write.
type fullFS struct {
	vfs.FS
	full   atomic.Bool
	failed chan struct{}
}

func (fs *fullFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	return fullFile{f, fs}, err
}

type fullFile struct {
	vfs.File
	fs *fullFS
}

func (f fullFile) Write(b []byte) (int, error) {
	if !f.fs.full.Load() {
		return f.File.Write(b)
	}

	n, _ := f.File.Write(b[:len(b)/2])
	select {
	case f.fs.failed <- struct{}{}:
	default:
	}
	return n, syscall.ENOSPC
}

func requireValue(t *testing.T, db *pebble.DB, key, want string) {
	t.Helper()

	got, closer, err := db.Get([]byte(key))
	require.NoError(t, err)
	defer closer.Close()
	require.Equal(t, want, string(got))
}

func TestCommitWaitsForSpace(t *testing.T) {
	dir, fs := t.TempDir(), &fullFS{FS: vfs.Default, failed: make(chan struct{})}
	db, err := Open(fs, dir, &pebble.Options{})
	require.NoError(t, err)
	require.NoError(t, db.Set([]byte("a"), []byte("before"), pebble.Sync))

	fs.full.Store(true)

	committed := make(chan error, 1)
	go func() { committed <- db.Set([]byte("b"), []byte("during"), pebble.Sync) }()
	<-fs.failed
	<-fs.failed
	requireValue(t, db, "a", "before")
	require.Empty(t, committed)

	fs.full.Store(false)
	require.NoError(t, <-committed)
	require.NoError(t, db.Close())
	db, err = Open(fs, dir, &pebble.Options{})
	require.NoError(t, err)
	defer db.Close()
	requireValue(t, db, "b", "during")
}
