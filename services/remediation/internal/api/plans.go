package api

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/planner"
)

const (
	defaultPlanPage  = 50
	maxPlanPage      = 200
	maxApproverBytes = 128
)

// ListRemediations returns a page of the tenant's plans.
func (s *Server) ListRemediations(ctx context.Context, in *remediationv1.ListRemediationsRequest) (*remediationv1.ListRemediationsResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultPlanPage, maxPlanPage)
	if _, known := remediationv1.RemediationState_name[int32(in.GetState())]; !known {
		violations.Add("state", fmt.Sprintf("unknown RemediationState %d", in.GetState()))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	name := tenant.FromContext(ctx)
	out := &remediationv1.ListRemediationsResponse{NoPlanReason: s.NoPlanReason(name, in.GetIncidentId())}
	for _, p := range s.Store.Plans(name) {
		switch {
		case before != "" && p.GetId() >= before:
		case in.GetIncidentId() != "" && p.GetIncidentId() != in.GetIncidentId():
		case in.GetState() != 0 && p.GetState() != in.GetState():
		case len(out.Remediations) == size:
			out.NextPageToken = pagination.Encode(in, out.Remediations[size-1].GetId())
			return out, nil
		default:
			out.Remediations = append(out.Remediations, withoutSnapshots(p))
		}
	}
	return out, nil
}

// GetRemediation returns a plan with its audit entries.
func (s *Server) GetRemediation(ctx context.Context, in *remediationv1.GetRemediationRequest) (*remediationv1.GetRemediationResponse, error) {
	p, err := s.find(ctx, in.GetId())
	if err != nil {
		return nil, err
	}

	entries, err := s.Store.Trail(p.GetTenant(), p.GetId())
	if err != nil {
		return nil, toStatus(err)
	}
	return &remediationv1.GetRemediationResponse{Remediation: withoutSnapshots(p), Audit: entries}, nil
}

// ApproveRemediation approves a plan.
func (s *Server) ApproveRemediation(ctx context.Context, in *remediationv1.ApproveRemediationRequest) (*remediationv1.ApproveRemediationResponse, error) {
	var violations rpc.Violations
	violations.Check("approver", checkLength(in.GetApprover(), maxApproverBytes))
	if in.GetPlanHash() == "" {
		violations.Add("plan_hash", "must be set to the hash of the reviewed plan")
	}

	override := planner.Override{Guards: in.GetOverrideGuards(), Reason: strings.TrimSpace(in.GetOverrideReason())}
	for _, name := range override.Guards {
		violations.Check("override_guards", guard.CheckOverridable(name))
	}
	if (len(override.Guards) == 0) != (override.Reason == "") {
		violations.Add("override_reason", "must be set if and only if guards are overridden")
	}
	violations.Check("override_reason", checkLength(override.Reason, maxReasonBytes))
	if err := violations.Err(); err != nil {
		return nil, err
	}

	p, err := s.find(ctx, in.GetId())
	if err != nil {
		return nil, err
	}
	if p, err = s.Planner.Approve(ctx, p, in.GetPlanHash(), auth.Author(ctx, in.GetApprover()), override); err != nil {
		return nil, toStatus(err)
	}
	return &remediationv1.ApproveRemediationResponse{Remediation: withoutSnapshots(p)}, nil
}

// RejectRemediation rejects a plan.
func (s *Server) RejectRemediation(ctx context.Context, in *remediationv1.RejectRemediationRequest) (*remediationv1.RejectRemediationResponse, error) {
	var violations rpc.Violations
	violations.Check("approver", checkLength(in.GetApprover(), maxApproverBytes))
	violations.Check("reason", checkLength(in.GetReason(), maxReasonBytes))
	if err := violations.Err(); err != nil {
		return nil, err
	}

	p, err := s.find(ctx, in.GetId())
	if err != nil {
		return nil, err
	}
	if p, err = s.Planner.Reject(p, auth.Author(ctx, in.GetApprover()), in.GetReason()); err != nil {
		return nil, toStatus(err)
	}
	return &remediationv1.RejectRemediationResponse{Remediation: withoutSnapshots(p)}, nil
}

func (s *Server) find(ctx context.Context, id string) (*remediationv1.Remediation, error) {
	if p := s.Store.Get(tenant.FromContext(ctx), id); p != nil {
		return p, nil
	}
	return nil, rpc.NotFound("remediation", id)
}

// withoutSnapshots returns a copy of p without the private data of actions, which can contain secrets.
func withoutSnapshots(p *remediationv1.Remediation) *remediationv1.Remediation {
	p = proto.CloneOf(p)
	for _, s := range p.GetSteps() {
		s.Snapshot = nil
	}
	return p
}
