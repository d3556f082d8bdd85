package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

func TestSystemErrorsAreNotDamage(t *testing.T) {
	p := &process{flags: commonFlags{Data: t.TempDir()}}
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EACCES, syscall.EMFILE, syscall.EIO} {
		kind := storeKind{check: func(path string) error { return &fs.PathError{Op: "open", Path: path, Err: errno} }}
		require.ErrorIs(t, p.checkStore("logs", kind, p.flags.Data), errno)
		require.Empty(t, p.glob("*"))
	}
}

func TestDamageInOpenStoreIsLoggedAndQuarantinedAtNextStart(t *testing.T) {
	flags := commonFlags{Data: t.TempDir(), LogLevel: "info", LogFormat: "text"}
	store := filepath.Join(flags.Data, "assembly", "traces")
	run := func(whileRunning func()) string {
		var log strings.Builder
		p, err := newProcess("assembly", flags, &log)
		require.NoError(t, err)
		_, err = p.dir("assembly")
		require.NoError(t, err)
		whileRunning()
		require.NoError(t, p.close())
		return log.String()
	}
	require.Regexp(t, "ERROR.*restart Triflow.*checksum mismatch", run(func() {
		require.NoError(t, os.Mkdir(store, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(store, pebbledb.DamageMarker), []byte("checksum mismatch"), 0o600))
	}))
	require.Regexp(t, "ERROR.*quarantined.*checksum mismatch", run(func() { require.NoDirExists(t, store) }))
}
