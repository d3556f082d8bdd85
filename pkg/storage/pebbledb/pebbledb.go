// Package pebbledb opens Pebble databases that survive a full disk.
//
// Pebble treats a failed write to its WAL or manifest as fatal. In a database opened here, such a
// write waits until there is space, and reads continue meanwhile.
package pebbledb

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// Open opens or creates the database in dir. It sets the file system and logger in o, and reduces
// the memtable size, which is also the size of each WAL file, on a small volume.
func Open(fs vfs.FS, dir string, o *pebble.Options) (*pebble.DB, error) {
	o.FS, o.Logger = retryFS{fs}, silentLogger{}
	o.MemTableSize = uint64(diskspace.Stat(fs.PathDir(dir)).LimitFileBytes(int64(o.MemTableSize)))
	return pebble.Open(dir, o)
}

// silentLogger discards Pebble's background messages, which are not actionable. Relevant errors are
// returned to callers.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}

// Fatalf panics, because Pebble requires that it not return.
func (silentLogger) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
