// Package anomalystore stores anomalies, their charts and the state of detection.
package anomalystore

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// ErrClosed is returned after Close.
var ErrClosed = table.ErrClosed

// ErrNotFound is returned for an unknown ID.
var ErrNotFound = table.ErrNotFound

// allTenants is the table key of the checkpoint. It is not a valid tenant.
const allTenants = ""

// change holds the staged writes for one ID.
type change struct {
	anomaly *anomalyv1.Anomaly // nil if unchanged or deleted
	deleted bool
	chart   Chart // extends the stored one
}

// then returns the effect of c followed by next.
func (c change) then(next change) change {
	if next.anomaly == nil && !next.deleted {
		next.anomaly, next.deleted = c.anomaly, c.deleted
	}

	next.chart = c.chart.Extend(next.chart)
	return next
}

// changes is keyed by anomaly ID.
type changes map[string]change

// Store buffers changes until Flush. It is safe for concurrent use.
type Store struct {
	snapshotPath string
	limit        int
	onChange     func(tenant, id string)
	flushMu      sync.Mutex // keeps writes in order

	scratch *Scratch
	table   *table.Table[*anomalyv1.Anomaly]
	charts  *table.Table[*anomalyv1.GetAnomalyResponse] // only points; separate so that List does not read them

	mu     sync.Mutex         // guards staged
	staged map[string]changes // by tenant
}

// Open opens a store for up to limit anomalies per tenant. Unless shared is nil, everything but the
// snapshot and the scratch file is kept there. onChange is called after a change is durable.
func Open(dir string, shared *table.Shared, limit int, onChange func(tenant, id string)) (*Store, error) {
	t, err := table.Open(shared, "anomaly_records", filepath.Join(dir, "rows"), limit, func() *anomalyv1.Anomaly { return &anomalyv1.Anomaly{} })
	if err != nil {
		return nil, err
	}

	charts, err := table.Open(shared, "anomaly_charts", filepath.Join(dir, "charts"), limit, func() *anomalyv1.GetAnomalyResponse {
		return &anomalyv1.GetAnomalyResponse{}
	})
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}

	scratch, err := openScratch(dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create scratch file: %w", err), t.Close(), charts.Close())
	}
	return &Store{
		snapshotPath: SnapshotPath(dir), limit: limit, onChange: onChange,
		scratch: scratch, table: t, charts: charts, staged: map[string]changes{},
	}, nil
}

// Scratch returns the scratch file, which is valid until Close.
func (s *Store) Scratch() *Scratch { return s.scratch }

// Stage buffers a write, or a deletion if a is nil. It does not block on I/O. Callers must stop
// producing changes while Flush fails.
func (s *Store) Stage(tenant, id string, a *anomalyv1.Anomaly) {
	s.stage(tenant, id, change{anomaly: a, deleted: a == nil})
}

// StageChart is like Stage for points that extend the chart of an anomaly.
func (s *Store) StageChart(tenant, id string, points Chart) {
	s.stage(tenant, id, change{chart: points})
}

func (s *Store) stage(tenant, id string, c change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.staged[tenant] == nil {
		s.staged[tenant] = changes{}
	}

	s.staged[tenant][id] = s.staged[tenant][id].then(c)
}

// Flush makes the staged changes durable. Those that fail remain staged.
func (s *Store) Flush() error {
	written, err := s.write()
	for tenant, rows := range written {
		for id, c := range rows {
			if c.anomaly != nil || c.deleted {
				s.onChange(tenant, id)
			}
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
		if failure := s.commit(tenant, rows); failure != nil {
			err = failure
			delete(written, tenant)
			s.mu.Lock()
			for id, c := range s.staged[tenant] {
				rows[id] = rows[id].then(c)
			}

			s.staged[tenant] = rows
			s.mu.Unlock()
		}
	}
	return written, err
}

func (s *Store) commit(tenant string, staged changes) error {
	rows, charts := map[string]*anomalyv1.Anomaly{}, map[string]*anomalyv1.GetAnomalyResponse{}
	for id, c := range staged {
		if c.deleted {
			rows[id], charts[id] = nil, nil
			continue
		}
		if c.anomaly != nil {
			rows[id] = c.anomaly
		}
		if len(c.chart) > 0 {
			old, err := s.charts.Get(tenant, id)
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}

			charts[id] = &anomalyv1.GetAnomalyResponse{Points: Chart(old.GetPoints()).Extend(c.chart)}
		}
	}
	if err := s.charts.Commit(tenant, charts, nil); err != nil {
		return err
	}
	return s.table.Commit(tenant, rows, nil)
}

// Get returns an anomaly and its chart, which may be empty. Errors: ErrNotFound and ErrClosed.
func (s *Store) Get(tenant, id string) (*anomalyv1.GetAnomalyResponse, error) {
	chart, err := s.charts.Get(tenant, id)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}

	a, err := s.table.Get(tenant, id)
	return &anomalyv1.GetAnomalyResponse{Anomaly: a, Points: chart.GetPoints()}, err
}

// List is like table.Table.List. It does not include staged changes.
func (s *Store) List(tenant, before string, limit int, keep func(*anomalyv1.Anomaly) bool) (rows []*anomalyv1.Anomaly, next string, err error) {
	return s.table.List(tenant, before, limit, keep)
}

// Load returns the last checkpoint, or nil, and the anomalies without an end by tenant.
func (s *Store) Load() (checkpoint []byte, open map[string][]*anomalyv1.Anomaly, err error) {
	open = map[string][]*anomalyv1.Anomaly{}
	for _, tenant := range s.table.Tenants() {
		open[tenant], _, err = s.table.List(tenant, "", s.limit, func(a *anomalyv1.Anomaly) bool { return a.GetEndTime() == nil })
		if err != nil {
			return nil, nil, err
		}
	}

	checkpoint, err = s.table.Checkpoint(allTenants)
	return checkpoint, open, err
}

// SaveCheckpoint calls Flush and then replaces the checkpoint.
func (s *Store) SaveCheckpoint(checkpoint []byte) error {
	if err := s.Flush(); err != nil {
		return err
	}
	return s.table.Commit(allTenants, nil, checkpoint)
}

// Close discards staged changes and closes the store. It must be called once.
func (s *Store) Close() error {
	return errors.Join(s.table.Close(), s.charts.Close(), s.scratch.close())
}
