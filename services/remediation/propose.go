package remediation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/playbook"
)

const (
	// causeChangePolls is how many consecutive polls must report a different top cause before a
	// proposal expires. It prevents flapping between similarly likely causes.
	causeChangePolls = 3
	// maxOpen limits the open incidents fetched per tenant and poll.
	maxOpen = 1000
)

// poll expires outdated proposals and proposes plans for open incidents.
func (s *Service) poll(ctx context.Context) error {
	if err := s.audit.Err(); err != nil {
		return err
	}
	tenants, err := s.tenantsWithIncidents(ctx)
	if err != nil {
		return err
	}
	changes := map[string]int{}
	for _, p := range s.all() {
		if p.GetState() == plan.Proposed {
			tenants = append(tenants, p.GetTenant())
			changes[p.GetId()] = s.causeChanges[p.GetId()]
		}
	}
	s.causeChanges = changes
	slices.Sort(tenants)
	var errs []error
	for _, name := range slices.Compact(tenants) {
		errs = append(errs, s.pollTenant(tenant.NewContext(ctx, name)))
	}
	return errors.Join(errs...)
}

func (s *Service) tenantsWithIncidents(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.deps.Diagnosis.ListTenants(ctx, &diagnosisv1.ListTenantsRequest{})
	if err != nil {
		return nil, fmt.Errorf("list tenants with open incidents: %w", err)
	}
	return out.GetTenants(), nil
}

// pollTenant updates the proposals of the tenant of ctx.
func (s *Service) pollTenant(ctx context.Context) error {
	open, err := s.openIncidents(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, p := range s.tenantPlans(ctx) {
		if p.GetState() == plan.Proposed {
			errs = append(errs, s.expire(ctx, p, open[p.GetIncidentId()]))
		}
	}
	for _, incident := range open {
		errs = append(errs, s.propose(ctx, incident))
	}
	return errors.Join(errs...)
}

// openIncidents returns the open incidents by ID.
func (s *Service) openIncidents(ctx context.Context) (map[string]*diagnosisv1.Incident, error) {
	out := map[string]*diagnosisv1.Incident{}
	in := &diagnosisv1.ListIncidentsRequest{State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, PageSize: 200}
	for len(out) < maxOpen {
		page, err := s.listPage(ctx, in)
		if err != nil {
			return nil, err
		}
		for _, incident := range page.GetIncidents() {
			out[incident.GetId()] = incident
		}
		if in.PageToken = page.GetNextPageToken(); in.PageToken == "" {
			break
		}
	}
	return out, nil
}

func (s *Service) listPage(ctx context.Context, in *diagnosisv1.ListIncidentsRequest) (*diagnosisv1.ListIncidentsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.deps.Diagnosis.ListIncidents(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("list open incidents: %w", err)
	}
	return out, nil
}

// expire ends a proposal if it timed out, its incident ended or the top cause changed. incident is
// nil if it was not listed as open.
func (s *Service) expire(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) error {
	var reason string
	switch {
	case !s.deps.Now().Before(p.GetExpireTime().AsTime()):
		reason = fmt.Sprintf("not approved within %v", s.cfg.ApprovalTimeout)
	case incident == nil:
		ended, err := s.incidentEnded(ctx, p.GetIncidentId())
		if err != nil || !ended {
			return err
		}
		reason = "the incident ended before approval"
	default:
		top, _ := topCause(incident)
		if top == nil || top.GetServiceId() == p.GetServiceId() && top.GetKind() == p.GetCauseKind() {
			delete(s.causeChanges, p.GetId())
			return nil
		}
		if s.causeChanges[p.GetId()]++; s.causeChanges[p.GetId()] < causeChangePolls {
			return nil
		}
		delete(s.causeChanges, p.GetId())
		reason = fmt.Sprintf("the top cause changed to %s in %s", causeName(top.GetKind()), top.GetService())
	}
	_, err := s.record(p.GetId(), event{name: "expired", actor: systemActor, detail: reason})
	if err != nil && errors.Is(err, ErrAudit) {
		return err
	}
	return nil // the plan may have been approved or rejected concurrently
}

// incidentEnded reports whether an incident is resolved or deleted.
func (s *Service) incidentEnded(ctx context.Context, incident string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.deps.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: incident})
	if status.Code(err) == codes.NotFound {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("get incident %s: %w", incident, err)
	}
	return out.GetIncident().GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, nil
}

// propose creates a plan for the incident's top cause if it has a recent symptom, a playbook matches
// and the limits allow it.
func (s *Service) propose(ctx context.Context, incident *diagnosisv1.Incident) error {
	top, tied := topCause(incident)
	if top == nil || s.deps.Now().Sub(incident.GetLastTime().AsTime()) > eventtime.MaxLateness {
		return nil
	}
	next := &remediationv1.Remediation{
		Tenant: tenant.FromContext(ctx), IncidentId: incident.GetId(),
		Service: top.GetService(), ServiceId: top.GetServiceId(), CauseKind: top.GetKind(), Confidence: top.GetConfidence(),
	}
	name, steps, err := s.playbooks.Match(s.facts(next.GetTenant(), incident, top, tied))
	if err != nil || len(steps) == 0 {
		return err
	}
	next.Playbook, next.Steps = name, steps
	plans := s.tenantPlans(ctx)
	for _, p := range plans {
		if p.GetIncidentId() == incident.GetId() && !plan.IsTerminal(p.GetState()) {
			return nil // one unfinished plan per incident
		}
	}
	now := s.deps.Now()
	if err := plan.CheckProposal(plans, next, now, plan.Limits{Cooldown: s.cfg.Cooldown, Pending: s.cfg.MaxPending}); err != nil {
		s.deps.Log.Debug("plan not proposed", "incident", incident.GetId(), "service", top.GetService(), "reason", err)
		return nil
	}
	next.Id = id.New(now, s.deps.Rand())
	next.PlanHash = plan.Hash(steps)
	next.CreateTime = timestamppb.New(now)
	next.ExpireTime = timestamppb.New(now.Add(s.cfg.ApprovalTimeout))
	s.dryRun(ctx, next)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store(next, plan.Proposed, event{
		name: "proposed", actor: systemActor,
		detail: fmt.Sprintf("playbook %s for %s in %s, plan %s", name, causeName(top.GetKind()), top.GetService(), next.GetPlanHash()),
	})
}

// dryRun stores each step's dry run result in p.
func (s *Service) dryRun(ctx context.Context, p *remediationv1.Remediation) {
	for i, step := range p.GetSteps() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		text, err := s.actions[step.GetKind()].DryRun(ctx, call{plan: p, index: i})
		cancel()
		step.DryRun = sanitizeText(text, maxDetail)
		if err != nil {
			step.DryRunError = sanitizeText(err.Error(), maxDetail)
		}
	}
}

func (s *Service) facts(tenantID string, incident *diagnosisv1.Incident, top *diagnosisv1.Cause, tied bool) playbook.Facts {
	return playbook.Facts{
		Tenant: tenantID,
		Cause: playbook.Cause{
			Service: top.GetService(), ServiceID: top.GetServiceId(), Kind: causeName(top.GetKind()), FaultType: top.GetFaultType(),
			Confidence: top.GetConfidence(), Explanation: top.GetExplanation(),
		},
		Incident: playbook.Incident{
			ID: incident.GetId(), Title: incident.GetTitle(), Services: incident.GetServices(), Start: incident.GetStartTime().AsTime(),
		},
		WebhookURL: s.cfg.WebhookURL,
		Tied:       tied,
	}
}

// topCause returns the cause that a user stated or else the most probable one, or nil, and whether it
// is tied with another.
func topCause(incident *diagnosisv1.Incident) (top *diagnosisv1.Cause, tied bool) {
	if f := incident.GetFeedback(); f != nil {
		return &diagnosisv1.Cause{
			Service: f.GetService(), ServiceId: f.GetServiceId(), Kind: f.GetKind(), FaultType: f.GetFaultType(),
			Confidence: 1, Explanation: "A user identified " + f.GetService() + " as the cause.",
		}, false
	}
	causes := incident.GetCauses()
	if len(causes) == 0 {
		return nil, false
	}
	return causes[0], causes[0].GetTied()
}
