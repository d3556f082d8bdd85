package pebbledb

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// populate creates a database with the key a in a table and the key b in the WAL.
func populate(t *testing.T) (dir string) {
	dir = t.TempDir()
	db, err := Open(vfs.Default, dir, &pebble.Options{})
	require.NoError(t, err)
	require.NoError(t, db.Set([]byte("a"), []byte("flushed"), pebble.Sync))
	require.NoError(t, db.Flush())
	require.NoError(t, db.Set([]byte("b"), []byte("logged"), pebble.Sync))
	require.NoError(t, db.Close())
	require.NoError(t, Check(dir))
	return dir
}

func newestFile(t *testing.T, dir, pattern string) (path string, data []byte) {
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)

	path = slices.Max(paths)
	data, err = os.ReadFile(path)
	require.NoError(t, err)
	return path, data
}

func flipped(data []byte, at int) []byte {
	data = slices.Clone(data)
	data[at] ^= 0xff
	return data
}

func TestCheckFindsEveryChangeThatLosesData(t *testing.T) {
	for _, pattern := range []string{"*.log", "MANIFEST-*", "*.sst", ".synced-wal"} {
		dir := populate(t)
		path, data := newestFile(t, dir, pattern)
		for at := range data {
			for name, damaged := range map[string][]byte{"changed": flipped(data, at), "truncated": data[:at]} {
				t.Run(fmt.Sprint(pattern, " ", name, " at ", at), func(t *testing.T) {
					require.NoError(t, os.WriteFile(path, damaged, 0o600))
					if err := Check(dir); err != nil {
						require.NotEqual(t, ".synced-wal", pattern, "the data is intact")
						return
					}

					db, err := Open(vfs.Default, dir, &pebble.Options{ReadOnly: true})
					require.NoError(t, err)
					defer db.Close()
					requireValue(t, db, "a", "flushed")
					requireValue(t, db, "b", "logged")
				})
			}
		}
	}
}

func TestCheckAcceptsUnsyncedTail(t *testing.T) {
	dir := populate(t)
	path, data := newestFile(t, dir, "*.log")
	require.NoError(t, os.WriteFile(path, append(data, "torn write"...), 0o600))
	require.NoError(t, Check(dir))
	require.NoError(t, Check(t.TempDir()))
}

func TestDamageInOpenDatabaseIsMarked(t *testing.T) {
	dir := populate(t)
	path, data := newestFile(t, dir, "*.sst")
	require.NoError(t, os.WriteFile(path, flipped(data, 3), 0o600))

	db, err := Open(vfs.Default, dir, &pebble.Options{DisableAutomaticCompactions: true})
	require.NoError(t, err)
	_, _, err = db.Get([]byte("a"))
	require.True(t, pebble.IsCorruptionError(err), err)
	require.NoError(t, os.Remove(filepath.Join(dir, DamageMarker)))

	require.NoError(t, db.Set([]byte("a"), []byte("overlaps the damaged table"), pebble.Sync))
	require.Error(t, db.Compact(t.Context(), []byte("a"), []byte("z"), false))
	requireValue(t, db, "b", "logged")
	require.NoError(t, db.Close())
	require.ErrorContains(t, Check(dir), "found while running: "+path)
}
