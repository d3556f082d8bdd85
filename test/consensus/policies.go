package consensus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// policySet names the register for policy changes.
const policySet = "policy set"

// maxClients bounds the number of clients of a run.
const maxClients = 16

// policies returns a set with one policy per client, so that a decision identifies both the winning
// client and the policy set.
func policies(name string) *samplingv1.PolicySet {
	set := &samplingv1.PolicySet{}
	for i := range maxClients {
		writer := fmt.Sprintf("c%d", i)
		p := &samplingv1.Policy{Name: name + "/" + writer, Service: writer, Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}}
		if drops(i) {
			p.Rule = &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: math.Exp2(-56)}}
		}

		set.Policies = append(set.Policies, p)
	}
	return set
}

// drops reports whether a client's policy drops traces.
func drops(client int) bool { return client%2 == 1 }

// nameOf returns the name that was passed to policies.
func nameOf(set *samplingv1.PolicySet) string {
	if len(set.GetPolicies()) == 0 {
		return ""
	}

	name, _, _ := strings.Cut(set.GetPolicies()[0].GetName(), "/")
	return name
}

// errStale indicates a lost compare-and-set race, which counts as a successful call.
var errStale = errors.New("modified concurrently")

// updatePolicies reads the policy set and replaces it by compare-and-set.
func (c *client) updatePolicies(ctx context.Context) error {
	current, err := c.voter.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return err
	}

	set := current.GetPolicySet()
	c.ledger.recordPolicySet(set.GetEpoch(), nameOf(set))
	c.changes++
	in := change{from: nameOf(set), to: fmt.Sprintf("%d.%s.%d", c.seed, c.name(), c.changes)}
	began := c.history.now()
	got, err := c.voter.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: policies(in.to), Etag: set.GetEtag()})
	switch {
	case status.Code(err) == codes.Aborted:
		c.history.add(policySet, c.number, began, in, stale{})
		return errStale
	case err != nil:
		c.history.add(policySet, c.number, began, in, indeterminate{})
		return err
	}

	v := version{nameOf(got.GetPolicySet()), got.GetPolicySet().GetEpoch()}
	c.history.add(policySet, c.number, began, in, v)
	c.ledger.recordPolicySet(v.epoch, v.name)
	c.ledger.recordEpoch(v.epoch)
	return nil
}
