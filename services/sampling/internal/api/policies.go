package api

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
)

// GetPolicySet returns the active policies with their thresholds and shadow evaluation.
func (s *Server) GetPolicySet(ctx context.Context, _ *samplingv1.GetPolicySetRequest) (*samplingv1.GetPolicySetResponse, error) {
	r := s.primary.FSM.Rules(tenant.FromContext(ctx))
	if r.Proto == nil {
		return nil, notCaughtUp()
	}
	return &samplingv1.GetPolicySetResponse{PolicySet: proto.CloneOf(r.Proto)}, nil
}

// UpdatePolicySet replaces the policies if the etag matches.
func (s *Server) UpdatePolicySet(ctx context.Context, in *samplingv1.UpdatePolicySetRequest) (*samplingv1.UpdatePolicySetResponse, error) {
	var violations rpc.Violations
	if in.GetEtag() == "" {
		violations.Add("etag", "is required; use the etag of the current policy set")
	}
	if in.GetPolicySet() == nil {
		violations.Add("policy_set", "is required")
	}
	if err := validatePolicySet(violations, in.GetPolicySet()); err != nil {
		return nil, err
	}

	committed, err := s.putPolicySet(ctx, in.GetPolicySet(), &samplingv1.UpdateDocumentRequest{
		Name: document.Policies, Etag: in.GetEtag(), Author: in.GetAuthor(), Comment: in.GetComment(), AllowDropAll: in.GetAllowDropAll(),
	})
	if errors.Is(err, raftgroup.ErrNotLeader) {
		return forward(ctx, s, s.primary, in, (*peerClient).UpdatePolicySet)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &samplingv1.UpdatePolicySetResponse{PolicySet: proto.CloneOf(committed)}, nil
}

// UpdateShadow replaces the shadow policy set. An empty set ends the shadow evaluation.
func (s *Server) UpdateShadow(ctx context.Context, in *samplingv1.UpdateShadowRequest) (*samplingv1.UpdateShadowResponse, error) {
	if err := validatePolicySet(nil, in.GetPolicySet()); err != nil {
		return nil, err
	}

	etag, err := s.documents(ctx).Document(document.Shadow).GetEtag(), error(nil)
	switch {
	case len(in.GetPolicySet().GetPolicies()) > 0:
		_, err = s.putPolicySet(ctx, in.GetPolicySet(), &samplingv1.UpdateDocumentRequest{
			Name: document.Shadow, Etag: etag, Author: in.GetAuthor(), Comment: in.GetComment(),
		})
	case etag != "":
		_, err = s.documents(ctx).Change(&samplingv1.DeleteDocumentRequest{Name: document.Shadow, Etag: etag, Author: in.GetAuthor()})
	case !s.primary.IsLeader():
		err = raftgroup.ErrNotLeader // the leader may have a shadow evaluation that is not yet applied here
	}
	if errors.Is(err, raftgroup.ErrNotLeader) {
		return forward(ctx, s, s.primary, in, (*peerClient).UpdateShadow)
	}
	return &samplingv1.UpdateShadowResponse{}, toStatus(err)
}

// validatePolicySet returns the given violations together with those of set.
func validatePolicySet(violations rpc.Violations, set *samplingv1.PolicySet) error {
	for _, f := range policy.Validate(set) {
		violations.Add("policy_set."+f.Path, f.Text)
	}
	return violations.Err()
}

func withoutOutputFields(m *samplingv1.PolicySet) *samplingv1.PolicySet {
	m = proto.CloneOf(m)
	m.Epoch = 0
	m.Etag = ""
	m.UpdateTime = nil
	m.AttributeKeys = nil
	m.Thresholds = nil
	m.Shadow = nil
	m.Errors = nil
	m.Policies = slices.DeleteFunc(m.Policies, policy.IsBoost)
	return m
}

// putPolicySet commits change with set as its content. It returns the policies as of that commit,
// even if another change has followed.
func (s *Server) putPolicySet(ctx context.Context, set *samplingv1.PolicySet, change *samplingv1.UpdateDocumentRequest) (_ *samplingv1.PolicySet, err error) {
	if change.Content, err = fsm.EncodePolicySet(withoutOutputFields(set)); err != nil {
		return nil, err
	}
	if err := validateChange(change); err != nil {
		return nil, err
	}
	if err := checkDropsAll(change.GetName(), change.GetContent(), change); err != nil {
		return nil, err
	}

	result, err := s.documents(ctx).Change(change)
	return result.Policies, err
}
