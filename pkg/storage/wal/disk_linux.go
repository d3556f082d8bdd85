package wal

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"
)

// datasync skips metadata such as mtime, which saves one journal write compared with fsync.
func datasync(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// maxVectors is the kernel's IOV_MAX.
const maxVectors = 1024

// vectors is a reusable iovec list for pwritev.
type vectors []syscall.Iovec

// write writes parts consecutively at offset at, continuing after short writes.
func (v *vectors) write(f *os.File, parts [][]byte, at int64) error {
	skip := 0 // bytes of parts[0] already written
	for len(parts) > 0 {
		list := (*v)[:0]
		for i := 0; i < len(parts) && len(list) < maxVectors; i++ {
			p := parts[i]
			if i == 0 {
				p = p[skip:]
			}

			entry := syscall.Iovec{Base: unsafe.SliceData(p)}
			entry.SetLen(len(p))
			list = append(list, entry)
		}

		*v = list
		// The offset is passed as low and high words. On 64-bit platforms only the low word is
		// used.
		n, _, errno := syscall.Syscall6(syscall.SYS_PWRITEV, f.Fd(), uintptr(unsafe.Pointer(unsafe.SliceData(list))),
			uintptr(len(list)), uintptr(at), uintptr(uint64(at)>>32), 0)
		clear(list)

		switch {
		case errno == syscall.EINTR:
			continue
		case errno != 0:
			return &os.PathError{Op: "write", Path: f.Name(), Err: errno}
		case n == 0:
			return &os.PathError{Op: "write", Path: f.Name(), Err: io.ErrShortWrite}
		}

		at += int64(n)
		for skip += int(n); len(parts) > 0 && skip >= len(parts[0]); parts = parts[1:] {
			skip -= len(parts[0])
		}
	}
	return nil
}
