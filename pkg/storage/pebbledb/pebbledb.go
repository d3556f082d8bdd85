// Package pebbledb opens Pebble databases that survive a full disk and damaged files.
//
// Pebble treats a failed write to its WAL or manifest as fatal. In a database opened here, such a
// write waits until there is space, and reads continue meanwhile. A read of a damaged table
// returns an error and creates DamageMarker. Check finds damage before a database is opened.
package pebbledb

import (
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// Open opens or creates the database in dir. It sets the file system, logger, event listener and compaction
// scheduler in o, and reduces the memtable size, which is also the size of each WAL file, on a small volume.
func Open(fs vfs.FS, dir string, o *pebble.Options) (*pebble.DB, error) {
	return OpenOrdered(fs, dir, o, func() error { return nil })
}

// OpenOrdered is like Open, but calls beforeWrite before a commit can reach the disk, with or without
// a sync. beforeWrite must be safe for concurrent use and must not use the database. Its errors are fatal.
func OpenOrdered(fs vfs.FS, dir string, o *pebble.Options, beforeWrite func() error) (*pebble.DB, error) {
	o.FS, o.Logger = databaseFS{fs, beforeWrite}, silentLogger{}
	o.EventListener = &pebble.EventListener{DataCorruption: func(info pebble.DataCorruptionInfo) {
		text := fmt.Appendf(nil, "%s: %v", info.Path, info.Details)
		_ = os.WriteFile(fs.PathJoin(dir, DamageMarker), text, 0o600) // the next read tries again
		time.Sleep(retryInterval)                                     // Pebble repeats a failed compaction without a delay
	}}
	o.MemTableSize = uint64(diskspace.Stat(fs.PathDir(dir)).LimitFileBytes(int64(o.MemTableSize)))
	o.Experimental.CompactionScheduler = new(serialScheduler)

	return pebble.Open(dir, o)
}

// silentLogger discards Pebble's background messages, which are not actionable. Relevant errors are
// returned to callers.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}

// Fatalf panics, because Pebble requires that it not return.
func (silentLogger) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
