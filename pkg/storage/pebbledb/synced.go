package pebbledb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble takes the first invalid record of its newest WAL or manifest for a torn write, and silently
// discards the rest. These files record how much of each was synced, so that Check can tell the
// difference. They are written after the sync and are not synced, so they can lag but never lead.
// Their names sort first, which preserves that order in a copy of a running database.
const syncedWAL, syncedManifest = ".synced-wal", ".synced-manifest"

// syncedFormat holds a file name, and the size and CRC-32 of its synced prefix. The line is written
// twice, so that damage to it is not attributed to that file.
const syncedFormat = "%-32s %20d %10d\n"

// logFile is a WAL or manifest that is being written.
type logFile struct {
	vfs.File
	fs         databaseFS
	path       string
	syncedName string
	sizeBytes  int
	sum        uint32
}

// track returns f, as a logFile if path is a WAL or manifest.
func (fs databaseFS) track(path string, f vfs.File) vfs.File {
	switch name := fs.PathBase(path); {
	case strings.HasSuffix(name, ".log"):
		return &logFile{File: f, fs: fs, path: path, syncedName: syncedWAL}
	case strings.HasPrefix(name, "MANIFEST-"):
		return &logFile{File: f, fs: fs, path: path, syncedName: syncedManifest}
	}
	return f
}

func (f *logFile) Write(b []byte) (int, error) {
	if err := f.fs.beforeWrite(); err != nil {
		return 0, err
	}

	f.sizeBytes += len(b)
	f.sum = crc32.Update(f.sum, crc32.IEEETable, b)
	return f.File.Write(b)
}

func (f *logFile) Sync() error     { return f.recordSync(f.File.Sync()) }
func (f *logFile) SyncData() error { return f.recordSync(f.File.SyncData()) }

// recordSync returns syncErr. It ignores its own errors, which only make Check less strict.
func (f *logFile) recordSync(syncErr error) error {
	if syncErr != nil {
		return syncErr
	}
	if out, err := f.fs.OpenReadWrite(f.fs.PathJoin(f.fs.PathDir(f.path), f.syncedName), vfs.WriteCategoryUnspecified); err == nil {
		line := fmt.Appendf(nil, syncedFormat, f.fs.PathBase(f.path), f.sizeBytes, f.sum)
		_, _ = out.WriteAt(bytes.Repeat(line, 2), 0)
		_ = out.Close()
	}
	return nil
}

// checkSynced returns an error if the file that syncedName describes has lost synced data.
func checkSynced(dir, syncedName string) error {
	text, _ := os.ReadFile(filepath.Join(dir, syncedName)) // without it, there is nothing to compare
	line, repeated := text[:len(text)/2], text[len(text)/2:]
	var name string
	var size, sum uint32
	if n, _ := fmt.Sscan(string(line), &name, &size, &sum); n != 3 || !bytes.Equal(line, repeated) {
		return nil
	}

	data, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, os.ErrNotExist) {
		if isReplaced(dir, name) {
			return nil
		}

		return fmt.Errorf("%s is missing", name)
	}

	if err != nil {
		return err
	}

	if len(data) < int(size) || crc32.ChecksumIEEE(data[:size]) != sum {
		return fmt.Errorf("%s does not contain the %d bytes that were synced", name, size)
	}

	return nil
}

// isReplaced reports whether dir has a later file of the same kind. Pebble creates it before it
// deletes a WAL or manifest.
func isReplaced(dir, name string) bool {
	files, _ := iofs.Glob(os.DirFS(dir), regexp.MustCompile(`\d+`).ReplaceAllString(name, "*")) // the pattern is valid
	for _, f := range files {
		// File numbers are decimal, so a longer name has a higher number.
		if len(f) > len(name) {
			return true
		}
		if len(f) == len(name) && f > name {
			return true
		}
	}
	return false
}
