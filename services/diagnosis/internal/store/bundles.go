package store

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// maxBundleBytes limits the bundles of a tenant. The least recently written are deleted first.
const maxBundleBytes = 256 << 20

// tenantDir hashes the name, because file systems may ignore case.
func (s *Store) tenantDir(tenant string) string {
	return filepath.Join(s.bundleDir, fmt.Sprintf("%x", sha256.Sum256([]byte(tenant))))
}

// Bundle returns the bundle of an incident, or ErrNotFound.
func (s *Store) Bundle(tenant, id string) ([]byte, error) {
	if _, err := s.Get(tenant, id); err != nil { // also ensures that id is a safe file name
		return nil, err
	}
	bundle, err := os.ReadFile(filepath.Join(s.tenantDir(tenant), id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotFound
	}
	return bundle, err
}

// PutBundle replaces the bundle of an incident, unless Commit would return ErrConflict. If it
// fails, the incident has no bundle. The file is not synced: its checksum detects a power loss.
func (s *Store) PutBundle(tenant string, base View, id string, bundle []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.views[tenant].conflicts(base) {
		return nil
	}
	dir := s.tenantDir(tenant)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temporary := filepath.Join(dir, "tmp")
	err := os.WriteFile(temporary, bundle, 0o600)
	if err == nil {
		err = os.Rename(temporary, filepath.Join(dir, id))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temporary), s.removeBundle(tenant, id))
	}
	return trim(dir, maxBundleBytes)
}

func (s *Store) removeBundle(tenant, id string) error {
	return os.RemoveAll(filepath.Join(s.tenantDir(tenant), id))
}

// trim deletes the oldest files of a directory until the rest fit in maxBytes.
func trim(dir string, maxBytes int64) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	files := make([]fs.FileInfo, len(entries))
	for i, e := range entries {
		if files[i], err = e.Info(); err != nil {
			return err
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, f := range files {
		if maxBytes -= f.Size(); maxBytes < 0 {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}
