// Package api implements RemediationService.
package api

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/planner"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

const (
	defaultAuditPage = 100
	maxAuditPage     = 1000
	maxReasonBytes   = 1024
)

// Server implements RemediationService. All fields are required.
type Server struct {
	remediationv1.UnimplementedRemediationServiceServer
	Store   *store.Store
	Planner *planner.Planner
	// NoPlanReason explains why an open incident has no unfinished fix.
	NoPlanReason func(tenant, incidentID string) string
	// PlaybookErr returns the error of the latest reload.
	PlaybookErr func() error
}

// ListPlaybooks returns the active playbooks.
func (s *Server) ListPlaybooks(ctx context.Context, _ *remediationv1.ListPlaybooksRequest) (*remediationv1.ListPlaybooksResponse, error) {
	out := &remediationv1.ListPlaybooksResponse{Playbooks: s.Planner.Playbooks(tenant.FromContext(ctx))}
	if err := s.PlaybookErr(); err != nil {
		out.Error = "the latest playbook files are invalid, so the previous version is active"
		if tenant.HasClusterAccess(ctx) { // the error can quote the playbook of any tenant
			out.Error = err.Error()
		}
	}
	return out, nil
}

// GetStopSwitch returns the switch. Its reason and actor require cluster access.
func (s *Server) GetStopSwitch(ctx context.Context, _ *remediationv1.GetStopSwitchRequest) (*remediationv1.GetStopSwitchResponse, error) {
	stop := s.Store.StopSwitch()
	if !tenant.HasClusterAccess(ctx) {
		stop = &remediationv1.StopSwitch{Stopped: stop.GetStopped()}
	}
	return &remediationv1.GetStopSwitchResponse{StopSwitch: stop}, nil
}

// UpdateStopSwitch sets the switch. The gateway restricts it to callers with cluster access.
func (s *Server) UpdateStopSwitch(ctx context.Context, in *remediationv1.UpdateStopSwitchRequest) (*remediationv1.UpdateStopSwitchResponse, error) {
	var violations rpc.Violations
	if in.Stopped == nil {
		violations.Add("stopped", "must be true or false")
	}
	violations.Check("reason", checkLength(in.GetReason(), maxReasonBytes))
	if err := violations.Err(); err != nil {
		return nil, err
	}

	stop, err := s.Store.SetStopSwitch(&remediationv1.StopSwitch{Stopped: in.GetStopped(), Reason: in.GetReason(), Actor: auth.Actor(ctx)})
	if err != nil {
		return nil, toStatus(err)
	}
	return &remediationv1.UpdateStopSwitchResponse{StopSwitch: stop}, nil
}

// ListAuditEntries returns a page of the tenant's audit log.
func (s *Server) ListAuditEntries(ctx context.Context, in *remediationv1.ListAuditEntriesRequest) (*remediationv1.ListAuditEntriesResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultAuditPage, maxAuditPage)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	out, next, err := s.Store.Audit(tenant.FromContext(ctx), before, size)
	if err != nil {
		return nil, toStatus(err)
	}

	out.NextPageToken = pagination.Encode(in, next)
	return out, nil
}

func checkLength(s string, limit int) error {
	if len(s) > limit {
		return fmt.Errorf("must be at most %d bytes, got %d", limit, len(s))
	}
	return nil
}

func toStatus(err error) error {
	if failed, ok := errors.AsType[*planner.PreconditionError](err); ok {
		return rpc.Error(codes.FailedPrecondition, failed.Reason, err.Error())
	}
	return status.Error(codes.Unavailable, err.Error())
}
