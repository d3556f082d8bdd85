package boost

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/sampling/policy"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

type fakeSampling struct {
	samplingv1.SamplingServiceClient
	samplingv1.DocumentServiceClient
	policies string
	boosts   *samplingv1.Document
	stale    bool // reads miss the document
}

func (f *fakeSampling) GetPolicySet(context.Context, *samplingv1.GetPolicySetRequest, ...grpc.CallOption) (*samplingv1.GetPolicySetResponse, error) {
	set, err := policy.Read([]byte("policies: [" + f.policies + "]"))
	return &samplingv1.GetPolicySetResponse{PolicySet: set}, err
}

func (f *fakeSampling) GetDocument(context.Context, *samplingv1.GetDocumentRequest, ...grpc.CallOption) (*samplingv1.GetDocumentResponse, error) {
	if f.boosts == nil || f.stale {
		return nil, status.Error(codes.NotFound, "not found")
	}
	return &samplingv1.GetDocumentResponse{Document: f.boosts}, nil
}

func (f *fakeSampling) UpdateDocument(_ context.Context, in *samplingv1.UpdateDocumentRequest, _ ...grpc.CallOption) (*samplingv1.UpdateDocumentResponse, error) {
	if in.GetEtag() != f.boosts.GetEtag() {
		return nil, status.Error(codes.Aborted, "stale etag")
	}

	f.boosts = &samplingv1.Document{Content: in.GetContent(), Etag: in.GetEtag() + "+"}
	return &samplingv1.UpdateDocumentResponse{}, nil
}

func call(id string) action.Call {
	step := &remediationv1.Step{Parameters: map[string]string{"service": "cart,namespace=shop", "ratio": "0.5", "for": "10m"}}
	return action.Call{Plan: &remediationv1.Remediation{Id: id, Steps: []*remediationv1.Step{step}}}
}

func TestBoostIsProposedOnlyIfItHasAnEffect(t *testing.T) {
	for policies, before := range map[string]string{
		"{always: {}}": "",
		"{probabilistic: {ratio: 0.5}, service: cart}":          "",
		"{always: {}, drop: true, service: cart}":               "",
		"{root: {}, drop: true}, {always: {}, otherwise: true}": "",
		"{root: {}, ratio: 0.2}, {always: {}, otherwise: true}": "20%",
		"{root: {}}, {always: {}, ratio: 0.07}":                 "7%",
		"{always: {}, service: other}":                          "0%",
		"{always: {}, budget: b}":                               "0%",
		"{always: {}, ratio: 0.9, proportional: true}":          "0%",
		"{always: {}, expire_time: '2020-01-01T00:00:00Z'}":     "0%",
	} {
		f := &fakeSampling{policies: policies}
		a, c := New(f, f, time.Now), call("A")
		step, err := a.DryRun(t.Context(), action.Request{Parameters: c.Step().GetParameters()})
		_, checkErr := a.Check(t.Context(), c)
		require.Nil(t, f.boosts)
		if before == "" {
			require.ErrorIs(t, err, action.ErrNotApplicable, policies)
			require.ErrorIs(t, checkErr, action.ErrRefused)
			continue
		}
		require.NoError(t, err, policies)
		require.NoError(t, checkErr)
		require.Equal(t, before, step.GetDiff()[0].GetBefore(), policies)
	}
}

func TestApplyAndUndoAreIdempotent(t *testing.T) {
	f, now := &fakeSampling{}, time.Unix(1e9, 0)
	a := New(f, f, func() time.Time { return now })
	run := func(do func(context.Context, action.Call) (string, error), id string, want ...string) {
		t.Helper()
		_, err := do(t.Context(), call(id))
		require.NoError(t, err)
		set, err := policy.Read([]byte(f.boosts.GetContent()))
		require.NoError(t, err)
		require.Empty(t, policy.Validate(set))
		var names []string
		for _, p := range set.GetPolicies() {
			names = append(names, p.GetName())
		}
		require.Equal(t, want, names)
	}
	run(a.Apply, "A", "boost/a/1")

	now = now.Add(6 * time.Minute)
	run(a.Apply, "A", "boost/a/1")
	run(a.Apply, "B", "boost/a/1", "boost/b/1")

	now = now.Add(6 * time.Minute)
	run(a.Apply, "C", "boost/b/1", "boost/c/1")
	run(a.Undo, "B", "boost/c/1")
	run(a.Undo, "B", "boost/c/1")

	f.stale = true
	_, err := a.Undo(t.Context(), call("C"))
	require.Equal(t, codes.Aborted, status.Code(err))
}
