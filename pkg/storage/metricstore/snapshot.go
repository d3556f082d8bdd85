package metricstore

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// This file supports replicas, which start from a snapshot and apply the same log of writes.

type writeTimeKey struct{}

// WithWriteTime returns a context whose writes count as made at t instead of the current time, so
// that all replicas have the same revisions and retention.
func WithWriteTime(ctx context.Context, t time.Time) context.Context {
	return context.WithValue(ctx, writeTimeKey{}, t)
}

func (s *Store) writeTime(ctx context.Context) time.Time {
	if t, ok := ctx.Value(writeTimeKey{}).(time.Time); ok {
		return t
	}
	return s.opts.Now()
}

// SetLogPosition stores an opaque position. It is never durable before the preceding writes.
func (s *Store) SetLogPosition(position []byte) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	batch := s.kv.NewBatch()
	defer batch.Close()
	if err := setJSON(batch, tenantKey(keyLogPosition, ""), position); err != nil {
		return err
	}
	return batch.Commit(pebble.NoSync)
}

// LogPosition returns the last position that was set, or nil.
func (s *Store) LogPosition() (position []byte, err error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.calls.Done()

	_, err = s.getJSON(tenantKey(keyLogPosition, ""), &position)
	return position, err
}

// snapshotFile is the part of an immutable or append-only file that belongs to a snapshot.
type snapshotFile struct {
	*os.File
	name      string // relative to the store
	sizeBytes int64
}

// WriteSnapshot writes a tar archive of the store as it was at one moment during the call. Writes
// wait only while the files are being opened.
func (s *Store) WriteSnapshot(w io.Writer) error {
	files, err := s.openSnapshot()
	defer func() {
		for _, f := range files {
			_ = f.Close()
		}
	}()
	if err != nil {
		return fmt.Errorf("create snapshot of the metric store: %w", err)
	}

	archive := tar.NewWriter(w)
	for _, f := range files {
		if err := archive.WriteHeader(&tar.Header{Name: filepath.ToSlash(f.name), Size: f.sizeBytes, Mode: 0o600}); err != nil {
			return err
		}
		if _, err := io.CopyN(archive, f, f.sizeBytes); err != nil {
			return fmt.Errorf("copy %s: %w", f.name, err)
		}
	}
	return archive.Close()
}

// openSnapshot opens the files of a snapshot, which remain readable after they are deleted. It
// returns the open files even with an error.
func (s *Store) openSnapshot() (files []snapshotFile, err error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.calls.Done()
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	checkpoint := filepath.Join(s.opts.Dir, "checkpoint")
	if err := os.RemoveAll(checkpoint); err != nil {
		return nil, err
	}
	defer os.RemoveAll(checkpoint)
	if err := s.kv.Checkpoint(filepath.Join(checkpoint, pointsDir), pebble.WithFlushedWAL()); err != nil {
		return nil, err
	}

	add := func(root, dir string) error {
		return fs.WalkDir(os.DirFS(root), dir, func(name string, d fs.DirEntry, err error) error {
			switch {
			case name == tsdbDir && errors.Is(err, fs.ErrNotExist):
				return nil
			case err == nil && d.Name() == "chunks_head": // written in the background, and rebuilt from the WAL
				return fs.SkipDir
			case err != nil || d.IsDir():
				return err
			}

			info, err := d.Info()
			if err != nil {
				return err
			}

			f, err := os.Open(filepath.Join(root, name))
			if err == nil {
				files = append(files, snapshotFile{f, name, info.Size()})
			}
			return err
		})
	}
	err = errors.Join(add(checkpoint, pointsDir), add(s.opts.Dir, tsdbDir))
	return files, err
}

// Restore replaces the store in dir, which must not be open, with the output of WriteSnapshot. After
// an error or a crash, dir is either unchanged or missing.
func Restore(dir string, snapshot io.Reader) error {
	// The old store is deleted first, so that the volume does not need room for two.
	temp := dir + ".restore"
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	if err := os.Rename(dir, temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	if err := extract(temp, tar.NewReader(snapshot)); err != nil {
		return errors.Join(fmt.Errorf("restore the metric store: %w", err), os.RemoveAll(temp))
	}
	return os.Rename(temp, dir)
}

func extract(dir string, archive *tar.Reader) error {
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return syncTree(dir)
		}
		if err != nil {
			return err
		}
		if !filepath.IsLocal(header.Name) {
			return fmt.Errorf("invalid file name %q", header.Name)
		}

		path := filepath.Join(dir, header.Name)
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			return err
		}

		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}

		_, err = io.Copy(f, archive)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}

// syncTree makes dir and everything in it durable.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}
