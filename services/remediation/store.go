package remediation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/truncate"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// maxDetail limits audit details and step results, in bytes.
const maxDetail = 2 << 10

var errNoPlan = errors.New("no such plan")

// event is a plan change with its audit fields.
type event struct {
	name   string
	actor  string
	detail string
	// change, if set, makes further modifications to a copy of the plan.
	change func(*remediationv1.Remediation)
}

// record validates an event's state transition, writes the audit entry and then the plan, and
// returns the updated plan.
func (s *Service) record(id string, e event) (*remediationv1.Remediation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordLocked(id, e)
}

func (s *Service) recordLocked(id string, e event) (*remediationv1.Remediation, error) {
	p := s.plans[id]
	if p == nil {
		return nil, errNoPlan
	}
	to, known := plan.AfterEvent(e.name)
	if !known {
		return nil, fmt.Errorf("unknown event %q", e.name)
	}
	if to != plan.Running || p.GetState() != plan.Running { // step events stay in RUNNING
		if err := plan.CheckTransition(p.GetState(), to); err != nil {
			return nil, err
		}
	}
	next := proto.CloneOf(p)
	if e.change != nil {
		e.change(next)
	}
	return next, s.store(next, to, e)
}

// store appends the event and saves the plan in state to. The caller holds mu.
func (s *Service) store(next *remediationv1.Remediation, to remediationv1.RemediationState, e event) error {
	now := s.deps.Now()
	if err := s.audit.Append(now, next, e.name, e.actor, sanitizeText(e.detail, maxDetail)); err != nil {
		return err
	}
	if to != next.GetState() {
		s.metrics.plans.Add(context.Background(), 1, metric.WithAttributes(attribute.String("state", plan.Name(to))))
	}
	next.State = to
	next.UpdateTime = timestamppb.New(now)
	return s.put(next)
}

// put saves a plan and mirrors the table's eviction in memory. The caller holds mu, except in New.
func (s *Service) put(p *remediationv1.Remediation) error {
	if err := s.table.Put(p.GetTenant(), p.GetId(), p); err != nil {
		// The audit log is now ahead of the plans. A restart reconciles them.
		s.audit.Fail(err)
		return err
	}
	s.plans[p.GetId()] = p
	s.evict(p.GetTenant())
	if s.deps.OnChange != nil {
		s.deps.OnChange(p.GetTenant(), "remediation", p.GetId())
	}
	return nil
}

// evict removes the tenant's oldest plan from memory if it has too many. The caller holds mu.
func (s *Service) evict(tenantID string) {
	var ids []string
	for id, p := range s.plans {
		if p.GetTenant() == tenantID {
			ids = append(ids, id)
		}
	}
	if len(ids) > maxPlans {
		oldest := slices.Min(ids)
		delete(s.plans, oldest)
		s.audit.Evict(oldest)
	}
}

// find returns a plan of the tenant of ctx, or nil.
func (s *Service) find(ctx context.Context, id string) *remediationv1.Remediation {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.plans[id]; p.GetTenant() == tenant.FromContext(ctx) {
		return p
	}
	return nil
}

// tenantPlans is like all for the tenant of ctx.
func (s *Service) tenantPlans(ctx context.Context) []*remediationv1.Remediation {
	name := tenant.FromContext(ctx)
	return slices.DeleteFunc(s.all(), func(p *remediationv1.Remediation) bool { return p.GetTenant() != name })
}

// all returns the plans of all tenants, oldest first. The caller must not modify them.
func (s *Service) all() []*remediationv1.Remediation {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*remediationv1.Remediation, 0, len(s.plans))
	for _, p := range s.plans {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b *remediationv1.Remediation) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return out
}

// reconcile loads the plans and advances them to their audited state. A plan that is ahead of the
// audit log means that the log was truncated.
func (s *Service) reconcile() error {
	for _, name := range s.table.Tenants() {
		rows, _, err := s.table.List(name, "", maxPlans, nil)
		if err != nil {
			return fmt.Errorf("load plans of tenant %s: %w", name, err)
		}
		for _, p := range rows {
			s.plans[p.GetId()] = p
		}
	}
	if s.audit.Err() == nil {
		for _, p := range s.all() {
			if err := s.reconcilePlan(p); err != nil {
				return err
			}
		}
	}
	if err := s.audit.Err(); err != nil {
		s.deps.Log.Error("audit log verification failed; remediation is disabled", "error", err)
	}
	return nil
}

// reconcilePlan advances a plan to the state of its last audit entry.
func (s *Service) reconcilePlan(p *remediationv1.Remediation) error {
	entries := s.audit.Entries(p.GetId())
	if len(entries) == 0 {
		s.audit.Fail(fmt.Errorf("no entries for plan %s", p.GetId()))
		return nil
	}
	last := entries[len(entries)-1]
	state, known := plan.AfterEvent(last.GetEvent())
	if !known || !plan.Reached(state, p.GetState()) {
		s.audit.Fail(fmt.Errorf("plan %s is %s, but its last entry is %q", p.GetId(), plan.Name(p.GetState()), last.GetEvent()))
		return nil
	}
	if state == p.GetState() {
		return nil
	}
	next := proto.CloneOf(p)
	next.State = state
	next.UpdateTime = last.GetTime()
	for _, e := range entries {
		if e.GetEvent() == "approved" || e.GetEvent() == "rejected" {
			next.DecidedBy = e.GetActor()
		}
	}
	return s.put(next)
}

// sanitizeText shortens s to at most n bytes of valid UTF-8.
func sanitizeText(s string, n int) string {
	return truncate.Prefix(strings.ToValidUTF8(s, "\uFFFD"), n)
}
