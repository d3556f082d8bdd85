package pebbledb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// DamageMarker names the file that is created in a database when a read or compaction finds a damaged
// table. It contains the error.
const DamageMarker = "DAMAGED"

// MaxScanBytes is the size up to which a check reads all data. It limits the delay of a start.
const MaxScanBytes = 32 << 20

// ErrLostWrites means that a store can be opened, but without its latest writes.
var ErrLostWrites = errors.New("the latest writes are lost")

// Check returns an error if the database in dir is damaged or cannot be read. Errors of the
// operating system, including a held lock, wrap a syscall.Errno. It does not modify the data, and the
// calling process must not have the database open.
func Check(dir string) error {
	lock, err := pebble.LockDirectory(dir, vfs.Default)
	if err != nil {
		return fmt.Errorf("lock the database, which only one process may use: %w", err)
	}
	defer lock.Close()
	if text, err := os.ReadFile(filepath.Join(dir, DamageMarker)); err == nil {
		return fmt.Errorf("found while running: %s", text)
	}
	if err := checkSynced(dir, syncedManifest); err != nil {
		return err
	}

	listener := &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}} // the read returns the error
	db, err := pebble.Open(dir, &pebble.Options{ReadOnly: true, Lock: lock, Logger: silentLogger{}, EventListener: listener})
	if logs, _ := fs.Glob(os.DirFS(dir), "*.log"); len(logs) == 0 && errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil // a crash interrupted its creation
	}
	if err != nil {
		return err
	}
	defer db.Close()
	if db.Metrics().Total().TablesSize <= MaxScanBytes {
		err = db.CheckLevels(nil)
	}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return fmt.Errorf("%s: %w", filepath.Base(info.Path), info.Details)
	} else if err != nil {
		return err
	}
	if err := checkSynced(dir, syncedWAL); err != nil {
		return fmt.Errorf("%w: %w", ErrLostWrites, err)
	}
	return nil
}
