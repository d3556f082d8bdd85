package anomalystore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/s2"
)

const blockBytes = 64 << 10

// SnapshotPath returns the path of the snapshot of the store in dir.
func SnapshotPath(dir string) string { return filepath.Join(dir, "baselines") }

// WriteSnapshot replaces the snapshot, a compressed and checksummed file, with the output of write.
// After an error or a crash, it has either its old or its new contents. Calls must not overlap.
func (s *Store) WriteSnapshot(write func(io.Writer) error) error {
	f, err := os.OpenFile(s.snapshotPath+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}

	w := s2.NewWriter(f, s2.WriterConcurrency(1), s2.WriterBlockSize(blockBytes))
	if err := errors.Join(write(w), w.Close(), f.Sync(), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), s.snapshotPath)
}

// ReadSnapshot passes the snapshot to read, unless it does not exist. The reader fails at the
// first corrupt block.
func (s *Store) ReadSnapshot(read func(io.Reader) error) error {
	f, err := os.Open(s.snapshotPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	defer f.Close()
	if err := read(s2.NewReader(f, s2.ReaderMaxBlockSize(blockBytes))); err != nil {
		return fmt.Errorf("read snapshot %s: %w", s.snapshotPath, err)
	}
	return nil
}
