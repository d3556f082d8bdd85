package diskspace

import (
	"errors"
	"os"
	"syscall"
)

func blockBytes(s *syscall.Statfs_t) int64 { return s.Frsize }

// Allocate extends f to size bytes and, if the file system supports it, reserves its blocks.
func Allocate(f *os.File, size int64) error {
	for {
		err := syscall.Fallocate(int(f.Fd()), 0, 0, size)
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case errors.Is(err, syscall.EOPNOTSUPP), errors.Is(err, syscall.ENOSYS):
			return f.Truncate(size)
		default:
			return err
		}
	}
}
