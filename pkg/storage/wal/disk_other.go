//go:build !linux

package wal

import (
	"bytes"
	"os"
)

// datasync falls back to a full sync, which on darwin also flushes the drive cache.
func datasync(f *os.File) error { return f.Sync() }

// vectors emulates pwritev by concatenating the parts.
type vectors struct{}

func (*vectors) write(f *os.File, parts [][]byte, at int64) error {
	_, err := f.WriteAt(bytes.Join(parts, nil), at)
	return err
}
