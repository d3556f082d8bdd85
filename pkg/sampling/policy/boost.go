package policy

import (
	"cmp"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// A boost is a temporary policy that keeps more traces of a service. Boosts are stored apart from
// the other policies, so that replacing those neither removes nor restores a boost.
const (
	// BoostDocument names the document that stores the boosts as a PolicySet.
	BoostDocument = "boosts"
	// BoostPrefix starts the name of every boost and of no other policy.
	BoostPrefix = "boost/"
	// MaxBoosts limits the boosts of a set. They do not count toward its other limits.
	MaxBoosts = 50
)

// IsBoost reports whether p is a boost.
func IsBoost(p *samplingv1.Policy) bool {
	return strings.HasPrefix(p.GetName(), BoostPrefix) && p.GetExpireTime() != nil &&
		p.GetService() != "" && p.GetAlways() != nil && p.GetRatio() > 0
}

// Unexpired returns a new slice of the policies that have not expired at now.
func Unexpired(policies []*samplingv1.Policy, now time.Time) []*samplingv1.Policy {
	var unexpired []*samplingv1.Policy
	for _, p := range policies {
		expired := p.GetExpireTime() != nil && now.After(p.GetExpireTime().AsTime())
		if !expired {
			unexpired = append(unexpired, p)
		}
	}
	return unexpired
}

// MinRatio returns a lower bound of the probability with which the policies keep a trace of the
// service, unless a drop policy matches it. dropsAll reports that one matches every such trace.
func MinRatio(policies []*samplingv1.Policy, service string) (ratio float64, dropsAll bool) {
	earlier := 1.0 // the lowest ratio of a policy that can take traces from an otherwise policy
	for _, p := range policies {
		unconditional := p.GetAlways() != nil || p.GetProbabilistic() != nil
		coversService := p.GetService() == "" || entity.MatchService(p.GetService(), service)
		matchesAll := unconditional && coversService
		if p.GetDrop() {
			if matchesAll && !p.GetOtherwise() {
				dropsAll = true
			}
			continue
		}

		r := fixedRatio(p)
		earlier = min(earlier, r)
		if p.GetOtherwise() {
			r = earlier
		}

		if matchesAll {
			ratio = max(ratio, r)
		}
	}

	return ratio, dropsAll
}

// fixedRatio returns the ratio of p, or 0 if it depends on the traffic.
func fixedRatio(p *samplingv1.Policy) float64 {
	r := cmp.Or(p.GetRatio(), p.GetProbabilistic().GetRatio(), 1)
	scalesIncoming := p.GetProportional() && r < 1
	if p.GetBudget() != "" || scalesIncoming {
		return 0
	}

	return r
}
