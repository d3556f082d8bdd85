package remediation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/playbook"
)

type policyClient interface {
	GetPolicySet(ctx context.Context, in *samplingv1.GetPolicySetRequest, opts ...grpc.CallOption) (*samplingv1.GetPolicySetResponse, error)
	UpdatePolicySet(ctx context.Context, in *samplingv1.UpdatePolicySetRequest, opts ...grpc.CallOption) (*samplingv1.UpdatePolicySetResponse, error)
}

const (
	// boostPrefix marks the policies that this service creates.
	boostPrefix = "boost/"
	// maxPolicies is the sampling service's limit per policy set.
	maxPolicies = 100
)

// boost adds a temporary policy that samples more of a service's traces, and removes expired
// boosts. Naming the policy after the step makes it idempotent.
type boost struct {
	sampling policyClient
	now      func() time.Time
	retry    retry
}

// DryRun describes the policy that Do would add.
func (b *boost) DryRun(ctx context.Context, c call) (string, error) {
	p, err := b.policy(c)
	if err != nil {
		return "", err
	}
	set, err := b.read(ctx)
	if err != nil {
		return "", err
	}
	next, _ := b.withPolicy(set, p)
	if len(next) > maxPolicies {
		return "", fmt.Errorf("policy set is full: %d policies, limit %d", len(next)-1, maxPolicies)
	}
	return fmt.Sprintf("would add policy %s to epoch %d (%d policies): keep %s of the traces of %s for %s",
		p.GetName(), set.GetEpoch(), len(set.GetPolicies()), percent(c), p.GetService(), c.parameters()["for"]), nil
}

// Do adds the policy with compare-and-set, retrying on conflicts and leader changes.
func (b *boost) Do(ctx context.Context, c call) (string, error) {
	p, err := b.policy(c)
	if err != nil {
		return "", err
	}
	var epoch uint64
	err = b.retry.do(ctx, func() (err error) {
		epoch, err = b.add(ctx, p)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("add policy %s: %w", p.GetName(), err)
	}
	return fmt.Sprintf("policy %s keeps %s of the traces of %s until %s, epoch %d", p.GetName(), percent(c),
		p.GetService(), p.GetExpireTime().AsTime().Format(time.RFC3339), epoch), nil
}

// add makes one attempt and returns the epoch that contains the policy. If the policy already
// exists, its expiry is copied to p.
func (b *boost) add(ctx context.Context, p *samplingv1.Policy) (uint64, error) {
	set, err := b.read(ctx)
	if err != nil {
		return 0, err
	}
	next, existing := b.withPolicy(set, p)
	if existing != nil {
		p.ExpireTime = existing.GetExpireTime()
		return set.GetEpoch(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	etag := set.GetEtag()
	set = proto.CloneOf(set) // preserve budgets and other fields
	set.Policies = next
	out, err := b.sampling.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{
		PolicySet: set, Etag: etag, Author: "triflow remediation", Comment: fmt.Sprintf("temporary sampling boost for %s", p.GetService()),
	})
	if err != nil {
		return 0, err
	}
	return out.GetPolicySet().GetEpoch(), nil
}

func (b *boost) read(ctx context.Context) (*samplingv1.PolicySet, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := b.sampling.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	return out.GetPolicySet(), nil
}

// withPolicy returns the policies of set plus p and minus expired boosts, and any existing policy
// with the name of p.
func (b *boost) withPolicy(set *samplingv1.PolicySet, p *samplingv1.Policy) (next []*samplingv1.Policy, existing *samplingv1.Policy) {
	for _, q := range set.GetPolicies() {
		if q.GetName() == p.GetName() {
			existing = q
		}
		expired := q.GetExpireTime() != nil && !q.GetExpireTime().AsTime().After(b.now())
		if !expired || !strings.HasPrefix(q.GetName(), boostPrefix) {
			next = append(next, q)
		}
	}
	return append(next, p), existing
}

func (b *boost) policy(c call) (*samplingv1.Policy, error) {
	ratio, err := playbook.ParseRatio(c.parameters()["ratio"])
	if err != nil {
		return nil, fmt.Errorf("ratio: %w", err)
	}
	length, err := playbook.ParseDuration(c.parameters()["for"])
	if err != nil {
		return nil, fmt.Errorf("for: %w", err)
	}
	p := &samplingv1.Policy{
		Name:       boostPrefix + strings.ToLower(c.key()),
		Service:    c.parameters()["service"],
		ExpireTime: timestamppb.New(b.now().Add(length)),
		Rule:       &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}},
	}
	if ratio < 1 {
		p.Rule = &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: ratio}}
	}
	return p, nil
}

func percent(c call) string {
	ratio, err := playbook.ParseRatio(c.parameters()["ratio"])
	if err != nil {
		return "?"
	}
	return fmt.Sprintf("%g%%", ratio*100)
}
