// Package anomalystore stores anomalies and the checkpoint of detection.
package anomalystore

import (
	"errors"
	"maps"
	"sync"

	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// ErrClosed is returned after Close.
var ErrClosed = errors.New("anomaly store is closed")

// allTenants is the table key of the checkpoint. It is not a valid tenant.
const allTenants = ""

// changes holds anomalies by ID. A nil anomaly is a deletion.
type changes map[string]*anomalyv1.Anomaly

// Store buffers changes until Flush. It is safe for concurrent use.
type Store struct {
	limit    int
	onChange func(tenant, id string)
	flushMu  sync.Mutex // keeps writes in order

	tableMu sync.RWMutex // read-locked to use table; locked to close it
	table   *table.Table[*anomalyv1.Anomaly]

	mu     sync.Mutex         // guards staged
	staged map[string]changes // by tenant
}

// Open opens a store for up to limit anomalies per tenant. onChange is called after a change is durable.
func Open(dir string, limit int, onChange func(tenant, id string)) (*Store, error) {
	t, err := table.Open(dir, limit, func() *anomalyv1.Anomaly { return &anomalyv1.Anomaly{} })
	if err != nil {
		return nil, err
	}
	return &Store{limit: limit, onChange: onChange, table: t, staged: map[string]changes{}}, nil
}

// Stage buffers a write, or a deletion if a is nil. It does not block on I/O. Callers must stop
// producing changes while Flush fails.
func (s *Store) Stage(tenant, id string, a *anomalyv1.Anomaly) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.staged[tenant] == nil {
		s.staged[tenant] = changes{}
	}
	s.staged[tenant][id] = a
}

// Flush makes the staged changes durable. Those that fail remain staged.
func (s *Store) Flush() error {
	written, err := s.write()
	for tenant, rows := range written {
		for id := range rows {
			s.onChange(tenant, id)
		}
	}
	return err
}

func (s *Store) write() (written map[string]changes, err error) {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	s.mu.Lock()
	written, s.staged = s.staged, map[string]changes{}
	s.mu.Unlock()
	for tenant, rows := range written {
		if failure := s.use(func() error { return s.table.Commit(tenant, rows, nil) }); failure != nil {
			err = failure
			delete(written, tenant)
			s.mu.Lock()
			maps.Copy(rows, s.staged[tenant])
			s.staged[tenant] = rows
			s.mu.Unlock()
		}
	}
	return written, err
}

// List is like table.Table.List. It does not include staged changes.
func (s *Store) List(tenant, before string, limit int, keep func(*anomalyv1.Anomaly) bool) (rows []*anomalyv1.Anomaly, next string, err error) {
	err = s.use(func() (err error) {
		rows, next, err = s.table.List(tenant, before, limit, keep)
		return err
	})
	return rows, next, err
}

// Load returns the last checkpoint, or nil, and the anomalies without an end by tenant.
func (s *Store) Load() (checkpoint []byte, open map[string][]*anomalyv1.Anomaly, err error) {
	open = map[string][]*anomalyv1.Anomaly{}
	err = s.use(func() (err error) {
		for _, tenant := range s.table.Tenants() {
			open[tenant], _, err = s.table.List(tenant, "", s.limit, func(a *anomalyv1.Anomaly) bool { return a.GetEndTime() == nil })
			if err != nil {
				return err
			}
		}
		checkpoint, err = s.table.Checkpoint(allTenants)
		return err
	})
	return checkpoint, open, err
}

// SaveCheckpoint calls Flush and then replaces the checkpoint.
func (s *Store) SaveCheckpoint(checkpoint []byte) error {
	if err := s.Flush(); err != nil {
		return err
	}
	return s.use(func() error { return s.table.Commit(allTenants, nil, checkpoint) })
}

// Close discards staged changes and closes the store. It must be called once.
func (s *Store) Close() error {
	s.tableMu.Lock()
	defer s.tableMu.Unlock()
	t := s.table
	s.table = nil
	return t.Close()
}

func (s *Store) use(do func() error) error {
	s.tableMu.RLock()
	defer s.tableMu.RUnlock()
	if s.table == nil {
		return ErrClosed
	}
	return do()
}
