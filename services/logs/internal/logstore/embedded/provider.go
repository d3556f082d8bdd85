package embedded

import (
	"crypto/rand"
	"encoding/base32"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const tenantPrefix = "tenant-"

// tenantEncoding gives every tenant a valid directory name, even on a case-insensitive file system.
var tenantEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// Options configures the stores of a Provider.
type Options struct {
	// SegmentBytes is the unit of deletion and BlockBytes the unit of compression. Zero selects the
	// block store's default.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
	Memory       *membudget.Budget // may be nil
}

// Provider keeps each tenant's store in its own directory. It is safe for concurrent use.
type Provider struct {
	fs       vfs.FS
	dir, id  string
	options  Options
	entities entity.Cache
}

// NewProvider creates dir if necessary.
func NewProvider(fs vfs.FS, dir string, o Options) (*Provider, error) {
	p := &Provider{fs: fs, dir: dir, options: o}
	if err := p.loadID(); err != nil {
		return nil, fmt.Errorf("open log stores in %s: %w", dir, err)
	}
	return p, nil
}

// loadID reads or creates the ID. It is the name of an empty directory, so it is written atomically.
func (p *Provider) loadID() error {
	const prefix = "id-"
	if err := p.mkdir(p.dir); err != nil {
		return err
	}

	ids, err := p.list(prefix)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		p.id = ids[0]
		return nil
	}

	p.id = rand.Text()
	return p.mkdir(p.fs.PathJoin(p.dir, prefix+p.id))
}

// ID implements logstore.Provider.
func (p *Provider) ID() string { return p.id }

// Tenants implements logstore.Provider.
func (p *Provider) Tenants() ([]string, error) {
	names, err := p.list(tenantPrefix)
	for i, encoded := range names {
		name, err := tenantEncoding.DecodeString(encoded)
		if err != nil {
			return nil, fmt.Errorf("parse directory name %s%s: %w", tenantPrefix, encoded, err)
		}

		names[i] = string(name)
	}
	return names, err
}

// Open implements logstore.Provider.
func (p *Provider) Open(tenant string) (logstore.Store, error) {
	s := &Store{
		provider: p, tenant: tenant, aggregateSlot: make(chan struct{}, 1),
		dir: p.fs.PathJoin(p.dir, tenantPrefix+tenantEncoding.EncodeToString([]byte(tenant))),
	}
	// Tenants number their records from different offsets, so that their record IDs differ.
	s.meta.stored = xxhash.Sum64String(tenant) >> 1
	s.first.Store(s.meta.stored)
	s.chunks.terms.entities = &p.entities
	if err := s.open(); err != nil {
		return nil, fmt.Errorf("open log store %s: %w", s.dir, err)
	}
	return s, nil
}

// list returns the entries of the directory that start with prefix, without it.
func (p *Provider) list(prefix string) (found []string, err error) {
	names, err := p.fs.List(p.dir)
	for _, name := range names {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			found = append(found, rest)
		}
	}
	return found, err
}

// mkdir creates a directory durably.
func (p *Provider) mkdir(dir string) error {
	if err := p.fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return p.syncDir(p.fs.PathDir(dir))
}

func (p *Provider) syncDir(dir string) error {
	d, err := p.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
