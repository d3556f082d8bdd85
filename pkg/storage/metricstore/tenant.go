package metricstore

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/metadata"

	"github.com/triflow/triflow/internal/seqmap"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

const (
	// maxTenants limits the tenants with stored data. Points of further ones are discarded.
	maxTenants = 1024
	// maxTSDBs limits the tenants with a TSDB, each of which has a fixed cost in memory and files.
	// The samples of further tenants are stored in Pebble.
	maxTSDBs = 64
	// maxFamilies limits the metadata of a tenant.
	maxFamilies = 20_000
)

// A Pebble key consists of one of these bytes, the tenant, and a suffix.
const (
	keyTenant      = 't'
	keyLedger      = 'l'
	keyPosition    = 'p' // + sender
	keySequence    = 'q' // + source
	keyExemplars   = 'x' // + slot
	keyDerived     = 'd' // + pointdb key
	keyPoints      = 'o' // + pointdb key
	keyDescriptor  = 'm' // + Prometheus name
	keyUpdates     = 'u' // + source
	keyLogPosition = 'r' // for the empty tenant

	keySummary          = 's' // + partition, window, writer, sequence, index
	keySummaryPartition = 'w' // + partition
)

func tenantKey(kind byte, tenant string) []byte {
	return slices.Clip(codec.AppendBytes([]byte{kind}, tenant))
}

// tenantStore holds the data of one tenant.
type tenantStore struct {
	name    string
	samples *sampleDB      // in-order gauges and cumulative points
	points  *pointdb.Table // other OTLP points
	derived *pointdb.Table // increments

	// Guarded by Store.writeMu.
	streams       seqmap.Map[stream]
	activeDerived map[uint64]activity
	lastWrite     int64  // wall time in Unix ms
	exemplars     uint64 // number written

	// lastLimited is the latest time, in Unix ms, of an OTLP point that the series limit discarded.
	lastLimited atomic.Int64

	exported     atomic.Int64                     // see MarkExported
	lastResource atomic.Pointer[resolvedResource] // see resolveResource

	updates UpdateLogs // replaced under both Store.writeMu and Store.mu

	mu          sync.Mutex                       // guards the fields below; the writer reads them without it
	descriptors map[string]*translate.Descriptor // by Prometheus name
	families    map[string]metadata.Metadata
}

// tenant returns nil if the tenant has no data.
func (s *Store) tenant(name string) *tenantStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tenants[name]
}

func (s *Store) allTenants() []*tenantStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.tenants))
}

// tenantForWrite creates the tenant if necessary. It returns nil if there are too many.
func (s *Store) tenantForWrite(name string) (*tenantStore, error) {
	if t := s.tenant(name); t != nil || len(s.allTenants()) >= maxTenants {
		return t, nil
	}
	return s.openTenant(name)
}

func (s *Store) openTenant(name string) (*tenantStore, error) {
	t, err := s.newTenant(name)
	if err != nil {
		return nil, err
	}

	s.addTenant(t)

	return t, nil
}

func (s *Store) newTenant(name string) (t *tenantStore, err error) {
	dir := filepath.Join(s.opts.Dir, tsdbDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(name))))
	t = &tenantStore{
		name: name, samples: newSampleDB(dir, s.opts),
		families: map[string]metadata.Metadata{}, descriptors: map[string]*translate.Descriptor{}, updates: UpdateLogs{},
		activeDerived: map[uint64]activity{},
	}
	if t.points, err = pointdb.Open(s.kv, tenantKey(keyPoints, name)); err != nil {
		return nil, err
	}
	if t.derived, err = pointdb.Open(s.kv, tenantKey(keyDerived, name)); err != nil {
		return nil, err
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		if err := t.samples.reopen(); err != nil {
			return nil, err
		}
	}

	return t, nil
}

// addTenant replaces any tenant of the same name.
func (s *Store) addTenant(t *tenantStore) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.tenants[t.name] = t
}

func (s *Store) loadTenants() error {
	bounds := &pebble.IterOptions{LowerBound: []byte{keyTenant}, UpperBound: []byte{keyTenant + 1}}
	return pointdb.Scan(s.kv, bounds, func(key, value []byte) error {
		name, state := codec.Reader{Buf: key[1:]}, codec.Reader{Buf: value}
		t, err := s.openTenant(string(name.Bytes()))
		if err != nil {
			return err
		}

		t.lastWrite, t.exemplars = state.Varint(), state.Uvarint()
		t.lastLimited.Store(state.Varint()) // 0 in older data directories

		return errors.Join(s.loadDescriptors(t), s.loadUpdates(t))
	})
}

// scanKeys visits the keys that consist of prefix and a UTF-8 suffix.
func (s *Store) scanKeys(prefix []byte, visit func(suffix, value []byte) error) error {
	bounds := &pebble.IterOptions{LowerBound: prefix, UpperBound: append(prefix, 0xff)}
	return pointdb.Scan(s.kv, bounds, func(key, value []byte) error { return visit(key[len(prefix):], value) })
}

// deleteKeys deletes the keys that scanKeys visits.
func (s *Store) deleteKeys(prefix []byte) error {
	return s.kv.DeleteRange(prefix, append(prefix, 0xff), pebble.NoSync)
}

// save adds the state that loadTenants reads to a batch.
func (t *tenantStore) save(batch *pebble.Batch) error {
	state := binary.AppendVarint(nil, t.lastWrite)
	state = binary.AppendUvarint(state, t.exemplars)
	state = binary.AppendVarint(state, t.lastLimited.Load())

	return batch.Set(tenantKey(keyTenant, t.name), state, nil)
}

func (t *tenantStore) setFamily(name string, m metadata.Metadata) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.families[name]; known || len(t.families) < maxFamilies {
		t.families[name] = m
	}
}

// prepareTSDB creates the tenant's TSDB if there is room for it, or repairs it after a failure.
func (s *Store) prepareTSDB(t *tenantStore) error {
	if t.samples.damaged.Load() {
		return t.samples.reopen()
	}
	if t.samples.db.Load() != nil {
		return nil
	}

	open := 0
	for _, other := range s.allTenants() {
		if other.samples.db.Load() != nil {
			open++
		}
	}
	if open >= maxTSDBs {
		return nil
	}
	return t.samples.open()
}
