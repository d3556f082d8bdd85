// Package boost implements the step that temporarily keeps more traces of a service.
package boost

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// Action implements action.Action. It is idempotent because a boost is named after its step.
type Action struct {
	sampling  samplingv1.SamplingServiceClient
	documents samplingv1.DocumentServiceClient
	now       func() time.Time
}

// New returns the action.
func New(sampling samplingv1.SamplingServiceClient, documents samplingv1.DocumentServiceClient, now func() time.Time) *Action {
	return &Action{sampling: sampling, documents: documents, now: now}
}

// DryRun describes the boost. It returns action.ErrNotApplicable if the boost would have no effect.
func (a *Action) DryRun(ctx context.Context, r action.Request) (*remediationv1.Step, error) {
	p, err := a.newPolicy(r.Parameters)
	if err != nil {
		return nil, err
	}

	before, err := a.currentRatio(ctx, p, action.ErrNotApplicable)
	if err != nil {
		return nil, err
	}

	name := entity.ServiceName(p.GetService())
	return &remediationv1.Step{
		Kind: remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST, Parameters: r.Parameters,
		DryRun:      fmt.Sprintf("Keep %s of the traces of %s for %s", percent(p.GetRatio()), name, r.Parameters["for"]),
		Target:      &remediationv1.Target{Kind: "service", Name: name, Lease: "sampling/" + tenant.FromContext(ctx) + "/" + p.GetService()},
		Diff:        []*remediationv1.FieldChange{{Path: "minimum sampling ratio", Before: percent(before), After: percent(p.GetRatio())}},
		BlastRadius: &remediationv1.BlastRadius{},
		Undoable:    true, Undo: "Remove the temporary sampling policy",
		Warnings: []string{"The additional traces do not count toward sampling budgets. Drop policies and sampling in SDKs still apply."},
	}, nil
}

// Check returns action.ErrRefused if the boost would no longer have an effect.
func (a *Action) Check(ctx context.Context, c action.Call) (*remediationv1.BlastRadius, error) {
	p, err := a.newPolicy(c.Step().GetParameters())
	if err == nil {
		_, err = a.currentRatio(ctx, p, action.ErrRefused)
	}
	return &remediationv1.BlastRadius{}, err
}

// Apply adds the boost. A repeated call does not extend it.
func (a *Action) Apply(ctx context.Context, c action.Call) (string, error) {
	p, err := a.newPolicy(c.Step().GetParameters())
	if err != nil {
		return "", err
	}

	p.Name = policyName(c)
	boosts, etag, err := a.read(ctx)
	if err != nil {
		return "", err
	}

	if existing, ok := findPolicy(boosts, p.GetName()); ok {
		p = existing
	} else if err := a.write(ctx, append(boosts, p), etag, "add "+p.GetName()); err != nil {
		return "", err
	}
	return fmt.Sprintf("Policy %s keeps %s of the traces of %s until %s", p.GetName(), percent(p.GetRatio()),
		entity.ServiceName(p.GetService()), p.GetExpireTime().AsTime().Format(time.RFC3339)), nil
}

func findPolicy(policies []*samplingv1.Policy, name string) (*samplingv1.Policy, bool) {
	for _, p := range policies {
		if p.GetName() == name {
			return p, true
		}
	}
	return nil, false
}

// Progress reports that the change is complete.
func (a *Action) Progress(context.Context, action.Call) (action.Progress, error) {
	return action.Progress{Done: true}, nil
}

// Undo removes the boost. It writes even if the boost is absent, so that the etag detects a stale
// read from a follower.
func (a *Action) Undo(ctx context.Context, c action.Call) (string, error) {
	boosts, etag, err := a.read(ctx)
	if err != nil {
		return "", err
	}

	name := policyName(c)
	boosts = slices.DeleteFunc(boosts, func(p *samplingv1.Policy) bool { return p.GetName() == name })
	if err := a.write(ctx, boosts, etag, "remove "+name); err != nil {
		return "", err
	}
	return "Removed policy " + name, nil
}

// newPolicy returns an unnamed boost that starts now. Package playbook has checked the limits.
func (a *Action) newPolicy(parameters map[string]string) (*samplingv1.Policy, error) {
	ratio, err := strconv.ParseFloat(parameters["ratio"], 64)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", action.ErrRefused, err)
	}

	length, err := time.ParseDuration(parameters["for"])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", action.ErrRefused, err)
	}
	if parameters["service"] == "" {
		return nil, fmt.Errorf("%w: service is empty", action.ErrNotApplicable)
	}

	return &samplingv1.Policy{
		Service: parameters["service"], ExpireTime: timestamppb.New(a.now().Add(length)),
		Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Ratio{Ratio: ratio},
	}, nil
}

// currentRatio returns the minimum sampling ratio without p. It wraps noEffect if p cannot raise it.
func (a *Action) currentRatio(ctx context.Context, p *samplingv1.Policy, noEffect error) (float64, error) {
	resp, err := a.sampling.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return 0, fmt.Errorf("read sampling policies: %w", err)
	}

	active, name := policy.Unexpired(resp.GetPolicySet().GetPolicies(), a.now()), entity.ServiceName(p.GetService())
	switch ratio, dropsAll := policy.MinRatio(active, p.GetService()); {
	case dropsAll:
		return 0, fmt.Errorf("%w: a sampling policy drops all traces of %s", noEffect, name)
	case ratio >= p.GetRatio():
		return 0, fmt.Errorf("%w: %s of the traces of %s are already kept", noEffect, percent(ratio), name)
	default:
		return ratio, nil
	}
}

func (a *Action) read(ctx context.Context) (boosts []*samplingv1.Policy, etag string, err error) {
	resp, err := a.documents.GetDocument(ctx, &samplingv1.GetDocumentRequest{Name: policy.BoostDocument})
	if status.Code(err) == codes.NotFound {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("read boosts: %w", err)
	}

	set, err := policy.Read([]byte(resp.GetDocument().GetContent()))
	return set.GetPolicies(), resp.GetDocument().GetEtag(), err
}

// write stores the boosts that have not expired. It fails if etag is stale.
func (a *Action) write(ctx context.Context, boosts []*samplingv1.Policy, etag, comment string) error {
	content, err := protojson.Marshal(&samplingv1.PolicySet{Policies: policy.Unexpired(boosts, a.now())})
	if err != nil {
		return fmt.Errorf("encode boosts: %w", err)
	}

	_, err = a.documents.UpdateDocument(ctx, &samplingv1.UpdateDocumentRequest{
		Name: policy.BoostDocument, Content: string(content), Etag: etag, Author: "triflow remediation", Comment: comment,
	})
	if status.Code(err) == codes.InvalidArgument {
		return fmt.Errorf("%w: %s", action.ErrRefused, status.Convert(err).Message())
	}
	if err != nil {
		return fmt.Errorf("write boosts: %w", err)
	}
	return nil
}

func policyName(c action.Call) string { return policy.BoostPrefix + strings.ToLower(c.Key()) }

func percent(ratio float64) string { return fmt.Sprintf("%.4g%%", ratio*100) }
