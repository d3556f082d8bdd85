//go:build unix

package wal

import (
	"errors"
	"os"
	"syscall"
)

// lock takes an exclusive advisory lock, held until dir is closed or the process exits.
func lock(dir *os.File) error {
	err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}
