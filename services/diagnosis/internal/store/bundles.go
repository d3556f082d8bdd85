package store

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/triflow/triflow/pkg/storage/table"
)

const (
	// maxBundleBytes limits the bundle files of a tenant. The least recently written are deleted first.
	maxBundleBytes = 256 << 20
	// maxSharedBundles limits the bundles of a tenant in shared storage, which a failover must copy.
	// Those of the oldest incidents are deleted first.
	maxSharedBundles = 100
)

// bundleStore keeps bundles by tenant and incident ID. Writes must not overlap.
type bundleStore interface {
	get(tenant, id string) ([]byte, error)
	put(tenant, id string, bundle []byte) error
	remove(tenant, id string) error
	clear(tenant string) error
	close() error
}

func openBundles(shared *table.Shared, dir string) (bundleStore, error) {
	if shared == nil {
		return bundleDir(dir), nil
	}

	t, err := table.Open(shared, "diagnosis_bundles", dir, maxSharedBundles, func() *wrapperspb.BytesValue { return new(wrapperspb.BytesValue) })
	return bundleTable{t}, err
}

// Bundle returns the bundle of an incident, or ErrNotFound.
func (s *Store) Bundle(tenant, id string) ([]byte, error) {
	if _, err := s.Get(tenant, id); err != nil { // also ensures that id is a safe file name
		return nil, err
	}
	return s.bundles.get(tenant, id)
}

// PutBundle replaces the bundle of an incident, unless Commit would return ErrConflict. If it
// fails with table.ErrUnavailable, the previous bundle remains. After other errors there is none.
func (s *Store) PutBundle(tenant string, base View, id string, bundle []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.views[tenant].conflicts(base) {
		return nil
	}
	return s.bundles.put(tenant, id, bundle)
}

type bundleTable struct {
	rows *table.Table[*wrapperspb.BytesValue]
}

func (t bundleTable) get(tenant, id string) ([]byte, error) {
	row, err := t.rows.Get(tenant, id)
	return row.GetValue(), err
}

func (t bundleTable) put(tenant, id string, bundle []byte) error {
	return t.rows.Put(tenant, id, wrapperspb.Bytes(bundle))
}

func (t bundleTable) remove(tenant, id string) error { return t.rows.Put(tenant, id, nil) }
func (t bundleTable) clear(tenant string) error      { return t.rows.Clear(tenant) }
func (t bundleTable) close() error                   { return t.rows.Close() }

// bundleDir is a directory with one file per bundle.
type bundleDir string

// tenantDir hashes the name, because file systems may ignore case.
func (d bundleDir) tenantDir(tenant string) string {
	return filepath.Join(string(d), fmt.Sprintf("%x", sha256.Sum256([]byte(tenant))))
}

func (d bundleDir) get(tenant, id string) ([]byte, error) {
	bundle, err := os.ReadFile(filepath.Join(d.tenantDir(tenant), id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotFound
	}
	return bundle, err
}

// put does not sync the file: its checksum detects a power loss.
func (d bundleDir) put(tenant, id string, bundle []byte) error {
	dir := d.tenantDir(tenant)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	temporary := filepath.Join(dir, "tmp")
	err := os.WriteFile(temporary, bundle, 0o600)
	if err == nil {
		err = os.Rename(temporary, filepath.Join(dir, id))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temporary), d.remove(tenant, id))
	}
	return trim(dir, maxBundleBytes)
}

func (d bundleDir) remove(tenant, id string) error {
	return os.RemoveAll(filepath.Join(d.tenantDir(tenant), id))
}

func (d bundleDir) clear(tenant string) error { return os.RemoveAll(d.tenantDir(tenant)) }
func (bundleDir) close() error                { return nil }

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
		maxBytes -= f.Size()
		if maxBytes < 0 {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}
