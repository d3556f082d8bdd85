package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Purge removes the values that have been deleted or overwritten from the files of a database, which
// Open must have opened in dir. It may rewrite all tables. Pebble deletes the old ones in the background,
// and keeps the values that an open snapshot can read. Other reads and writes may continue.
func Purge(ctx context.Context, fs vfs.FS, dir string, db *pebble.DB) error {
	return PurgeRanges(ctx, fs, dir, db, []pebble.KeyRange{{Start: []byte{0}, End: []byte{0xff}}})
}

// PurgeRanges is like Purge, but rewrites only the tables that have keys in the ranges.
func PurgeRanges(ctx context.Context, fs vfs.FS, dir string, db *pebble.DB, ranges []pebble.KeyRange) error {
	// Pebble reuses WAL files without clearing them. The first flush may continue in such a file.
	for range 2 {
		if err := deleteWALs(fs, dir, db); err != nil {
			return fmt.Errorf("purge the WAL of %s: %w", dir, err)
		}
	}

	for _, keys := range ranges {
		if err := db.Compact(ctx, keys.Start, keys.End, false); err != nil {
			return fmt.Errorf("compact %s: %w", dir, err)
		}
	}

	return nil
}

// deleteWALs flushes the memtables, which makes all existing WAL files obsolete, and deletes those files.
func deleteWALs(fs vfs.FS, dir string, db *pebble.DB) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	if err := db.Flush(); err != nil {
		return err
	}

	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if err := fs.Remove(fs.PathJoin(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
