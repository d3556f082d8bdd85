package sampling

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

func (v *server) GetPolicySet(context.Context, *samplingv1.GetPolicySetRequest) (*samplingv1.GetPolicySetResponse, error) {
	r := v.s.replicas[0].machine.rulesNow()
	if r.message == nil {
		return nil, notCaughtUp()
	}
	return &samplingv1.GetPolicySetResponse{PolicySet: proto.CloneOf(r.message)}, nil
}

func (v *server) UpdatePolicySet(ctx context.Context, in *samplingv1.UpdatePolicySetRequest) (*samplingv1.UpdatePolicySetResponse, error) {
	var faults rpc.Violations
	if in.GetEtag() == "" {
		faults.Add("etag", "is required; use the etag of the current policy set")
	}
	if in.GetPolicySet() == nil {
		faults.Add("policy_set", "is required")
	}
	if err := checkSet(faults, in.GetPolicySet()); err != nil {
		return nil, err
	}
	err := v.s.putSet(in.GetPolicySet(), &samplingv1.UpdateDocumentRequest{
		Name: document.Policies, Etag: in.GetEtag(), Author: in.GetAuthor(), Comment: in.GetComment(),
	})
	if errors.Is(err, errNotLeader) {
		return forward(ctx, v.s, v.s.replicas[0], in, (*remote).UpdatePolicySet)
	}
	if err != nil {
		return nil, failure(err)
	}
	return &samplingv1.UpdatePolicySetResponse{PolicySet: proto.CloneOf(v.s.replicas[0].machine.rulesNow().message)}, nil
}

// UpdateTrial replaces the shadow policy set. An empty set ends the trial.
func (v *server) UpdateTrial(ctx context.Context, in *samplingv1.UpdateTrialRequest) (*samplingv1.UpdateTrialResponse, error) {
	if err := checkSet(nil, in.GetPolicySet()); err != nil {
		return nil, err
	}
	etag, err := v.s.document(document.Trial).GetEtag(), error(nil)
	switch {
	case len(in.GetPolicySet().GetPolicies()) > 0:
		err = v.s.putSet(in.GetPolicySet(), &samplingv1.UpdateDocumentRequest{
			Name: document.Trial, Etag: etag, Author: in.GetAuthor(), Comment: in.GetComment(),
		})
	case etag != "":
		_, err = v.s.change(&samplingv1.DeleteDocumentRequest{Name: document.Trial, Etag: etag})
	case !v.s.replicas[0].leads():
		err = errNotLeader // the leader may have a trial that is not yet applied here
	}
	if errors.Is(err, errNotLeader) {
		return forward(ctx, v.s, v.s.replicas[0], in, (*remote).UpdateTrial)
	}
	if err != nil {
		return nil, failure(err)
	}
	return &samplingv1.UpdateTrialResponse{}, nil
}

// putPolicySet commits change with set as its content.
func (s *Service) putSet(set *samplingv1.PolicySet, change *samplingv1.UpdateDocumentRequest) (err error) {
	if change.Content, err = encodeSet(asWritten(set)); err != nil {
		return err
	}
	if err := checkChange(change); err != nil {
		return err
	}
	_, err = s.change(change)
	return err
}

// validatePolicySet returns the given violations together with those of set.
func checkSet(faults rpc.Violations, set *samplingv1.PolicySet) error {
	for _, f := range policy.Validate(set) {
		faults.Add("policy_set."+f.Path, f.Text)
	}
	return faults.Err()
}
