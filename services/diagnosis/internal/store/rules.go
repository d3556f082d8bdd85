package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
)

// rulesKey identifies the only row of a tenant.
const rulesKey = "rules"

// ErrStaleRules is returned by UpdateRules.
var ErrStaleRules = errors.New("the rules have changed since they were read; read them again and repeat the edit")

func openRules(shared *table.Shared, dir string) (*table.Table[*diagnosisv1.RulesRecord], error) {
	return table.Open(shared, "diagnosis_rules", filepath.Join(dir, "rules"), 1, func() *diagnosisv1.RulesRecord { return new(diagnosisv1.RulesRecord) })
}

func (s *Store) loadRules() error {
	lists := map[string]rules.List{}

	for _, name := range s.rules.Tenants() {
		record, err := s.rules.Get(name, rulesKey)
		if err != nil {
			return fmt.Errorf("load rules of tenant %s: %w", name, err)
		}

		lists[name] = record.GetRules()
	}

	s.ownRules = lists
	return nil
}

// SetDefaultRules sets the rules of the tenants that have not stored any.
func (s *Store) SetDefaultRules(list rules.List) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.defaultRules = list
}

// rulesOf returns View.Rules. The caller holds s.mu.
func (s *Store) rulesOf(tenant string) rules.List {
	if list, ok := s.ownRules[tenant]; ok {
		return list
	}
	return s.defaultRules
}

// UpdateRules replaces the rules of a tenant if they have the given etag, and applies them to its ongoing incidents.
// It retains list. It returns ErrStaleRules or ErrTooManyTenants.
func (s *Store) UpdateRules(tenant string, list rules.List, etag string, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A retry finds its own list.
	if current := s.rulesOf(tenant).ETag(); current != etag && current != list.ETag() {
		return ErrStaleRules
	}
	if err := checkTenantLimit(s.rules.Tenants(), tenant); err != nil {
		return err
	}
	if err := s.rules.Put(tenant, rulesKey, &diagnosisv1.RulesRecord{Rules: list}); err != nil {
		return fmt.Errorf("store rules: %w", err)
	}

	s.ownRules[tenant] = list

	return s.regrade(tenant, now)
}

// regrade applies the current rules and mutes to the ongoing incidents of a tenant. The caller holds s.mu.
func (s *Store) regrade(tenant string, now time.Time) error {
	// An analysis that has used the earlier ones must not commit.
	v := s.views[tenant]
	v.Edits++
	s.views[tenant] = v

	policy, err := s.Policy(tenant, v, now)
	if err != nil {
		return err
	}

	rows := map[string]*diagnosisv1.IncidentRecord{}

	for _, e := range s.views[tenant].Entries {
		if !e.Ongoing {
			continue
		}

		r, err := s.Get(tenant, e.ID)
		if err != nil {
			return err
		}

		old := proto.CloneOf(r)
		r.Grade = grade.Of(r, s.rulesOf(tenant))
		policy.DispatchEdit(r)

		if !proto.Equal(old, r) {
			r.Incident.UpdateTime = timestamppb.New(now)
			rows[e.ID] = r
		}
	}

	if len(rows) == 0 {
		return nil
	}
	return s.write(tenant, rows)
}
