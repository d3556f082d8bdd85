package pebbledb

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

const retryInterval = 200 * time.Millisecond

// retry calls op until it succeeds or fails for a reason other than lack of space.
func retry(op func() error) error {
	for {
		if err := op(); !diskspace.IsNoSpace(err) {
			return err
		}
		time.Sleep(retryInterval)
	}
}

// retryFS retries the operations that allocate space. Unlike vfs.OnDiskFull, it retries more than
// once and does not block deletions meanwhile. A failed sync is never retried, because the kernel
// may have discarded the data.
type retryFS struct{ vfs.FS }

func (fs retryFS) Unwrap() vfs.FS { return fs.FS }

func (fs retryFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return retryOpen(func() (vfs.File, error) { return fs.FS.Create(name, category) })
}

func (fs retryFS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return retryOpen(func() (vfs.File, error) { return fs.FS.ReuseForWrite(from, to, category) })
}

func (fs retryFS) Rename(from, to string) error {
	return retry(func() error { return fs.FS.Rename(from, to) })
}

func retryOpen(open func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	err := retry(func() (err error) {
		f, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryFile{f}, nil
}

type retryFile struct{ vfs.File }

func (f retryFile) Write(b []byte) (written int, err error) {
	err = retry(func() error {
		n, err := f.File.Write(b[written:])
		written += n
		return err
	})
	return written, err
}
