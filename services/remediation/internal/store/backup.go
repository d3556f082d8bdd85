package store

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// ErrNotEmpty is returned by Restore.
var ErrNotEmpty = errors.New("this instance already has an audit log, which a restore never replaces; " +
	"restore to an instance whose remediation directory or remediation_* tables are empty")

// AwaitsRestore reports whether damage has stopped remediation, and no audit log prevents a restore.
func (s *Store) AwaitsRestore() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.tenants.Get(tenant.Default)
	return t.Stop.GetStopped() && t.Head == nil
}

// AuditLength returns the number of entries that have ever been added to the audit logs of all tenants.
func (s *Store) AuditLength() (length uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, t := range s.tenants.All() {
		length += t.Head.GetSequence()
	}

	return length
}

// hasAuditLog requires s.mu.
func (s *Store) hasAuditLog() bool {
	return s.tenants.Get(tenant.Default).Head != nil || len(s.plans.Tenants()) > 0 || len(s.entries.Tenants()) > 0
}

// Export returns a consistent copy of the tables.
func (s *Store) Export() ([]*backupv1.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.backupSet.Export()
}

// Restore stores the result of Export, ends its unfinished plans, adds an entry to each audit log and
// stops remediation. reason must identify the backup: while it is the reason of the stop switch,
// Restore does nothing. Otherwise it returns ErrNotEmpty if any tenant has an audit log.
func (s *Store) Restore(tables []*backupv1.Table, actor, reason string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch t := s.tenants.Get(tenant.Default); {
	case t.Stop.GetStopped() && t.Stop.GetReason() == reason:
		return nil
	case s.hasAuditLog():
		return ErrNotEmpty
	}
	if err := s.backupSet.Restore(tables, endPlan); err != nil {
		return err
	}

	record := func(name string, stop *remediationv1.StopSwitch) error {
		if err := s.load(name); err != nil {
			return err
		}

		for _, p := range s.tenants.Peek(name).plans {
			s.onChange(p, nil)
		}

		entry := s.newEntry(name, nil, Event{Name: "restored", Actor: actor, Detail: reason})
		return s.commit(name, nil, checkpoint{Head: entry, Stop: stop})
	}
	for _, name := range s.plans.Tenants() {
		if name == tenant.Default {
			continue // the stop switch is written last, because it marks these tables as restored
		}
		if err := record(name, nil); err != nil {
			return err
		}
	}
	return record(tenant.Default, &remediationv1.StopSwitch{Stopped: true, Reason: reason, Actor: actor, UpdateTime: timestamppb.New(s.now())})
}

// endPlan ends an unfinished plan, which may have run or been rejected after the backup.
func endPlan(row proto.Message) {
	if p, ok := row.(*remediationv1.Remediation); ok && !plan.IsFinal(p.GetState()) {
		p.Reason = fmt.Sprintf("the plan was %s in a restored backup; check the state of its targets", plan.Name(p.GetState()))
		p.State = plan.Void
		if p.GetStartTime() != nil {
			p.State = plan.Inconclusive
		}
	}
}
