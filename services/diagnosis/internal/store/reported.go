package store

import (
	"fmt"
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/id"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxChanges limits the reported changes of a tenant. The oldest are deleted first.
	maxChanges = 10_000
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
