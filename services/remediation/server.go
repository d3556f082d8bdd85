package remediation

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	defaultPage = 50
	maxPage     = 200
	maxApprover = 128
	maxReason   = 1024
)

type server struct {
	remediationv1.UnimplementedRemediationServiceServer
	s *Service
}

// Register registers the RemediationService with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	remediationv1.RegisterRemediationServiceServer(r, &server{s: s})
}

func (srv *server) ListRemediations(ctx context.Context, in *remediationv1.ListRemediationsRequest) (*remediationv1.ListRemediationsResponse, error) {
	var violations rpc.Violations
	size, err := pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	before, err := pagination.Decode(in, in.GetPageToken())
	violations.Check("page_token", err)
	if _, known := remediationv1.RemediationState_name[int32(in.GetState())]; !known {
		violations.Add("state", fmt.Sprintf("unknown RemediationState %d", in.GetState()))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	rows, next, err := srv.s.table.List(tenant.FromContext(ctx), before, size, func(p *remediationv1.Remediation) bool {
		return (in.GetIncidentId() == "" || p.GetIncidentId() == in.GetIncidentId()) &&
			(in.GetState() == 0 || p.GetState() == in.GetState())
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &remediationv1.ListRemediationsResponse{Remediations: rows, NextPageToken: pagination.Encode(in, next)}, nil
}

func (srv *server) GetRemediation(ctx context.Context, in *remediationv1.GetRemediationRequest) (*remediationv1.GetRemediationResponse, error) {
	p := srv.s.find(ctx, in.GetId())
	if p == nil {
		return nil, rpc.NotFound("remediation", in.GetId())
	}
	return &remediationv1.GetRemediationResponse{Remediation: p, Audit: srv.s.audit.Entries(in.GetId())}, nil
}

func (srv *server) ApproveRemediation(ctx context.Context, in *remediationv1.ApproveRemediationRequest) (*remediationv1.ApproveRemediationResponse, error) {
	var violations rpc.Violations
	violations.Check("approver", checkApprover(in.GetApprover()))
	if in.GetPlanHash() == "" {
		violations.Add("plan_hash", "must be set to the hash of the reviewed plan")
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	if srv.s.find(ctx, in.GetId()) == nil {
		return nil, rpc.NotFound("remediation", in.GetId())
	}
	p, err := srv.s.approve(in)
	if err != nil {
		return nil, decisionError(in.GetId(), err)
	}
	return &remediationv1.ApproveRemediationResponse{Remediation: p}, nil
}

func (srv *server) RejectRemediation(ctx context.Context, in *remediationv1.RejectRemediationRequest) (*remediationv1.RejectRemediationResponse, error) {
	var violations rpc.Violations
	violations.Check("approver", checkApprover(in.GetApprover()))
	if len(in.GetReason()) > maxReason {
		violations.Add("reason", fmt.Sprintf("must be at most %d bytes, got %d", maxReason, len(in.GetReason())))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	if srv.s.find(ctx, in.GetId()) == nil {
		return nil, rpc.NotFound("remediation", in.GetId())
	}
	p, err := srv.s.record(in.GetId(), event{
		name: "rejected", actor: in.GetApprover(), detail: in.GetReason(),
		change: func(next *remediationv1.Remediation) { next.DecidedBy = in.GetApprover() },
	})
	if err != nil {
		return nil, decisionError(in.GetId(), err)
	}
	return &remediationv1.RejectRemediationResponse{Remediation: p}, nil
}

// approve atomically validates and records an approval, then wakes the executor.
func (s *Service) approve(in *remediationv1.ApproveRemediationRequest) (*remediationv1.Remediation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.plans[in.GetId()]
	switch {
	case p == nil:
		return nil, errNoPlan
	case p.GetState() != plan.Proposed:
		return nil, plan.CheckTransition(p.GetState(), plan.Approved)
	case subtle.ConstantTimeCompare([]byte(p.GetPlanHash()), []byte(in.GetPlanHash())) != 1,
		plan.Hash(p.GetSteps()) != p.GetPlanHash():
		return nil, fmt.Errorf("plan_hash does not match the current hash %s; review the plan again", p.GetPlanHash())
	case !s.deps.Now().Before(p.GetExpireTime().AsTime()):
		detail := fmt.Sprintf("not approved within %v", s.cfg.ApprovalTimeout)
		if _, err := s.recordLocked(p.GetId(), event{name: "expired", actor: systemActor, detail: detail}); err != nil {
			return nil, err
		}
		return nil, plan.CheckTransition(plan.Expired, plan.Approved)
	}
	next, err := s.recordLocked(p.GetId(), event{
		name: "approved", actor: in.GetApprover(), detail: "plan " + p.GetPlanHash(),
		change: func(next *remediationv1.Remediation) { next.DecidedBy = in.GetApprover() },
	})
	if err != nil {
		return nil, err
	}
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
	return next, nil
}

func decisionError(id string, err error) error {
	if errors.Is(err, errNoPlan) {
		return rpc.NotFound("remediation", id)
	}
	return status.Error(codes.FailedPrecondition, err.Error())
}

func checkApprover(name string) error {
	if name == "" || len(name) > maxApprover {
		return fmt.Errorf("must be 1 to %d bytes, got %d", maxApprover, len(name))
	}
	return nil
}
