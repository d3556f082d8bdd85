package store

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/remediation/audit"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/storage/table"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// checkpoint is stored as JSON with every change of a tenant.
type checkpoint struct {
	Head *remediationv1.AuditEntry `json:"head"`
	// Stop is set only for the default tenant.
	Stop *remediationv1.StopSwitch `json:"stop,omitempty"`
	// Damage lists the findings that have stopped remediation. It is set only for the default tenant.
	Damage []string `json:"damage,omitempty"`
}

func entryID(sequence uint64) string { return fmt.Sprintf("%020d", sequence) }

// load reads the state of a tenant and verifies its audit log. It does not lock s.mu.
func (s *Store) load(tenant string) error {
	t := s.tenants.Get(tenant)
	data, err := s.plans.Checkpoint(tenant)
	if data != nil {
		err = json.Unmarshal(data, &t.checkpoint)
	}
	if err != nil {
		return err
	}
	if t.plans, _, err = s.plans.List(tenant, "", maxRows, nil); err != nil {
		return err
	}

	for _, p := range t.plans {
		t.trails[p.GetId()] = nil
	}

	log, _, err := s.auditPage(tenant, "", maxEntries)
	if err != nil {
		return err
	}

	for _, e := range slices.Backward(log.GetEntries()) {
		e.Redacted = false // only responses have redacted entries, which Verify would skip

		if trail, ok := t.trails[e.GetRemediationId()]; ok {
			t.trails[e.GetRemediationId()] = append(trail, e.GetSequence())
		}
	}
	if err := audit.Verify(log); err != nil {
		s.damage = append(s.damage, fmt.Sprintf("audit log of tenant %s: %v", tenant, err))
	}
	if err := checkHashes(t.plans, log.GetEntries()); err != nil {
		t.corrupt = fmt.Errorf("audit log verification failed: %w", err)
		s.damage = append(s.damage, fmt.Sprintf("plans of tenant %s: %v", tenant, err))
	}
	// If the plans have lost their latest writes, new entries continue the log instead of reusing numbers.
	if entries := log.GetEntries(); len(entries) > 0 && entries[0].GetSequence() > t.Head.GetSequence() {
		t.Head = entries[0]
	}
	return nil
}

// checkHashes returns an error if an unfinished plan was modified after it was recorded in the log.
func checkHashes(plans []*remediationv1.Remediation, entries []*remediationv1.AuditEntry) error {
	recorded := map[string]string{}
	for _, e := range entries {
		recorded[e.GetRemediationId()] = e.GetPlanHash()
	}

	for _, p := range plans {
		want := cmp.Or(recorded[p.GetId()], p.GetPlanHash())
		if !plan.IsFinal(p.GetState()) && plan.Hash(p) != want {
			return fmt.Errorf("hash mismatch in plan %s", p.GetId())
		}
	}
	return nil
}

// newEntry returns the tenant's next entry, or nil if the event has no name. The caller holds s.mu.
func (s *Store) newEntry(tenant string, p *remediationv1.Remediation, event Event) *remediationv1.AuditEntry {
	if event.Name == "" {
		return nil
	}

	head := s.tenants.Get(tenant).Head
	actor := cmp.Or(event.Actor, SystemActor)
	e := &remediationv1.AuditEntry{
		Sequence: head.GetSequence() + 1, PreviousHash: head.GetHash(), Time: timestamppb.New(s.now()),
		Tenant: tenant, RemediationId: p.GetId(), PlanHash: p.GetPlanHash(),
		Event: event.Name, Actor: limitText(actor), Detail: limitText(redact.Message(event.Detail)),
	}
	e.Hash = audit.Hash(e)
	return e
}

// commit stores rows and replaces the tenant's checkpoint. The caller holds s.mu.
func (s *Store) commit(tenant string, rows map[string]*remediationv1.Remediation, next checkpoint) error {
	t := s.tenants.Get(tenant)
	if err := s.copyHead(t); err != nil {
		return err
	}

	data, err := json.Marshal(next)
	if err == nil {
		err = s.plans.Commit(tenant, rows, data)
	}
	if err != nil {
		return fmt.Errorf("store plans: %w", err)
	}

	t.checkpoint, t.copied = next, next.Head == t.Head
	return nil
}

// copyHead adds the latest entry to the audit table unless it is there. The caller holds s.mu.
func (s *Store) copyHead(t *state) error {
	if t.copied || t.Head == nil {
		return nil
	}

	tenant, id := t.Head.GetTenant(), entryID(t.Head.GetSequence())
	_, err := s.entries.Get(tenant, id)
	if errors.Is(err, table.ErrNotFound) {
		err = s.entries.Commit(tenant, map[string]*remediationv1.AuditEntry{id: t.Head}, nil)
	}

	t.copied = err == nil
	return err
}

// Audit returns a page of the tenant's log, without a page token. before and next are as in
// table.Table.List.
func (s *Store) Audit(tenant, before string, limit int) (page *remediationv1.ListAuditEntriesResponse, next string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.auditPage(tenant, before, limit)
}

func (s *Store) auditPage(tenant, before string, limit int) (page *remediationv1.ListAuditEntriesResponse, next string, err error) {
	t := s.tenants.Peek(tenant)
	if err := s.copyHead(t); err != nil {
		return nil, "", err
	}

	last := t.Head.GetSequence()
	page = &remediationv1.ListAuditEntriesResponse{FirstSequence: min(last, max(last, maxEntries)-maxEntries+1), LastSequence: last, LastHash: t.Head.GetHash()}
	page.Entries, next, err = s.entries.List(tenant, before, limit, nil)
	return page, next, err
}

// Trail returns the retained entries of a plan, oldest first.
func (s *Store) Trail(tenant, id string) (entries []*remediationv1.AuditEntry, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.tenants.Peek(tenant)
	if err := s.copyHead(t); err != nil {
		return nil, err
	}

	for _, sequence := range t.trails[id] {
		switch e, err := s.entries.Get(tenant, entryID(sequence)); {
		case err == nil:
			entries = append(entries, e)
		case !errors.Is(err, table.ErrNotFound):
			return nil, err
		}
	}
	return entries, nil
}
