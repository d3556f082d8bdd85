package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxChanges limits the reported changes of a tenant. The oldest are deleted first.
	maxChanges = 10_000
	// MaxAlerts limits the alerts of a tenant. Those that started first are deleted first.
	MaxAlerts = 2000
	// maxTenants limits the state that requests create for tenants, which need not have telemetry.
	maxTenants = 10_000
)

// ErrTooManyTenants is returned by PutChange, MergeAlerts and AddMute.
var ErrTooManyTenants = fmt.Errorf("at most %d tenants can have changes, alerts or mutes", maxTenants)

func checkTenantLimit(existing []string, tenant string) error {
	if len(existing) >= maxTenants && !slices.Contains(existing, tenant) {
		return ErrTooManyTenants
	}
	return nil
}

// PutChange stores a change. Storing the same change again has no effect.
func (s *Store) PutChange(tenant string, c *diagnosisv1.Change) error {
	if err := checkTenantLimit(s.changes.Tenants(), tenant); err != nil {
		return err
	}

	content, err := proto.MarshalOptions{Deterministic: true}.Marshal(c)
	if err != nil {
		return fmt.Errorf("encode change: %w", err)
	}
	return s.changes.Put(tenant, id.New(c.GetTime().AsTime(), crc32.ChecksumIEEE(content)), c)
}

// ListChanges returns a page of the changes that keep accepts; see table.List.
func (s *Store) ListChanges(tenant, before string, limit int, keep func(*diagnosisv1.Change) bool) (changes []*diagnosisv1.Change, next string, err error) {
	return s.changes.List(tenant, before, limit, keep)
}

// ChangesUntil returns the latest changes up to a time, latest first.
func (s *Store) ChangesUntil(tenant string, t evidence.Time, limit int) ([]*diagnosisv1.Change, error) {
	changes, _, err := s.changes.List(tenant, id.New((t+1).UTC(), 0), limit, nil)
	return changes, err
}

func openAlerts(shared *table.Shared, dir string) (*table.Table[*diagnosisv1.Alert], error) {
	return table.Open(shared, "diagnosis_alerts", filepath.Join(dir, "alerts"), MaxAlerts, func() *diagnosisv1.Alert { return new(diagnosisv1.Alert) })
}

// MergeAlerts atomically stores the results of merge, which must not modify its arguments. stored is
// nil for a new alert, and a nil result is not stored. It may return ErrTooManyTenants.
func (s *Store) MergeAlerts(tenant string, alerts []*diagnosisv1.Alert, merge func(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := checkTenantLimit(s.AlertTenants(), tenant); err != nil {
		return err
	}

	rows := map[string]*diagnosisv1.Alert{}
	for _, a := range alerts {
		stored, err := s.alerts.Get(tenant, a.GetId())
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if merged := merge(stored, a); merged != nil && !proto.Equal(merged, stored) {
			rows[a.GetId()] = merged
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return s.alerts.Commit(tenant, rows, nil)
}

// ListAlerts returns a page of the alerts that keep accepts; see table.List.
func (s *Store) ListAlerts(tenant, before string, limit int, keep func(*diagnosisv1.Alert) bool) (alerts []*diagnosisv1.Alert, next string, err error) {
	return s.alerts.List(tenant, before, limit, keep)
}

// AlertTenants returns the sorted tenants that have alerts.
func (s *Store) AlertTenants() []string { return s.alerts.Tenants() }
