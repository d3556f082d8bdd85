//go:build !linux

package diskspace

import (
	"os"
	"syscall"
)

func blockBytes(s *syscall.Statfs_t) int64 { return int64(s.Bsize) }

// Allocate extends f to size bytes. Blocks are reserved only on Linux.
func Allocate(f *os.File, size int64) error { return f.Truncate(size) }
