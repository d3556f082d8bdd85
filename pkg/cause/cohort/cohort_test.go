package cohort_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
)

// trial returns one of a mix of failures and delays. In a third of them, only every fifth unharmed request is stored.
func trial(n int) scenario {
	sc := scenario{seed: uint64(n), kind: []cohort.Kind{cohort.Failed, cohort.Slow}[n%2]}
	if n%3 == 0 {
		sc.requests = 1000
		sc.successWeight = 5
	}
	return sc
}

func TestUniformFaultsHaveNoCohort(t *testing.T) {
	for n := range 100 {
		sc, rate := trial(n), []float64{0.03, 0.1, 0.3, 0.6, 0.95}[n%5]
		sc.fill = func(c *call) {
			c.addIrrelevant()
			c.set("customer.id", c.IntN(10))
			c.harmIf(c.chance(rate), sc.kind)
			c.set("order.state", c.failsIn)
		}

		assert.Empty(t, cohortOf(sc.diagnose()), "trial %d", n)
	}
}

func TestPlantedCohortsAreFound(t *testing.T) {
	const trials, minFound = 100, 95

	found := 0
	for n := range trials {
		sc, share, rate := trial(n), []float64{0.08, 0.15, 0.3, 0.5, 0.65}[n%5], []float64{1, 0.8, 0.5}[n/5%3]
		sc.fill = func(c *call) {
			c.addIrrelevant()

			value := "planted"
			if !c.chance(share) {
				value = fmt.Sprint(c.IntN([]int{1, 8, 5000, 3}[n%4]))
			}

			c.set("plan", value)
			c.harmIf(value == "planted" && c.chance(rate), sc.kind)

			if c.chance(0.005) {
				c.failsIn = "orders"
			}
		}

		if d := sc.diagnose(); cohortOf(d) != "" {
			require.Equal(t, "Those with plan=planted.", d.Causes[0].Why[3].Answer, "trial %d", n)

			found++
		}
	}

	t.Logf("found %d of %d", found, trials)
	assert.GreaterOrEqual(t, found, minFound)
}

func TestCohortExplainsRelatedAttributes(t *testing.T) {
	for want, isFaulty := range map[string]func(node int) bool{
		"k8s.node.name=0":           func(node int) bool { return node == 0 },
		"cloud.availability_zone=0": func(node int) bool { return node < 2 },
		"cloud.region=0":            func(node int) bool { return node < 4 },
	} {
		d := scenario{fill: func(c *call) {
			node := c.IntN(8)
			c.setResource("cloud.region", node/4)
			c.setResource("cloud.availability_zone", node/2)
			c.setResource("host.id", node)
			c.setResource("k8s.node.name", node)
			c.harmIf(isFaulty(node), cohort.Failed)
		}}.diagnose()

		assert.Equal(t, want, cohortOf(d))
	}
}

func TestCohortsOfSeveralOrOptionalValuesAreFound(t *testing.T) {
	for want, fill := range map[string]func(*call){
		"customer.id=0 or 1": func(c *call) {
			customer := c.IntN(6)
			c.set("customer.id", customer)
			c.set("tier", customer/3)
			c.harmIf(customer < 2, cohort.Failed)
		},
		"coupon=XMAS": func(c *call) {
			if c.chance(0.2) {
				c.set("coupon", "XMAS")
				c.harmIf(true, cohort.Failed)
			}
		},
		"workspace=retrying": func(c *call) {
			workspace := []string{"retrying", "a", "b", "c", "d"}[c.IntN(5)]
			if c.inFault() && c.chance(0.3) {
				workspace = "retrying"
			}

			c.set("workspace", workspace)
			c.harmIf(workspace == "retrying", cohort.Failed)
		},
	} {
		assert.Equal(t, want, cohortOf(scenario{fill: fill}.diagnose()))
	}
}

func TestMissingControlsAreReported(t *testing.T) {
	d := scenario{successWeight: 1e9, fill: func(c *call) { c.harmIf(c.chance(0.2), cohort.Failed) }}.diagnose()
	assert.Regexp(t, `^Too few traces .* 0 of other requests`, d.Causes[0].NoCohortReason)
}

func TestMisleadingAttributesAreNoCohort(t *testing.T) {
	for name, sc := range map[string]scenario{
		"set by the failure": {fill: func(c *call) {
			c.harmIf(c.chance(0.3), cohort.Failed)
			c.set("committed", c.failsIn == "")
		}},
		"more frequent because of the failure": {requests: 1000, fill: func(c *call) {
			c.harmIf(c.chance(0.4), cohort.Failed)
			c.set("cache.hit", c.failsIn == "" && c.chance(0.5))
		}},
		"placeholder for a failed lookup": {fill: func(c *call) {
			c.harmIf(c.chance(0.3), cohort.Failed)

			if c.failsIn != "" {
				c.set("customer.id", "unknown")
			} else {
				c.set("customer.id", 1+c.IntN(5))
			}
		}},
		"recorded by the error handler": {fill: func(c *call) {
			c.harmIf(c.chance(0.3), cohort.Failed)

			if c.failsIn != "" {
				c.set("client.version", "2")
			}
		}},
		"masked in harmed requests": {fill: func(c *call) {
			isMasked := c.chance(0.25)
			c.harmIf(isMasked, cohort.Failed)

			if !isMasked {
				c.set("user.name", "ann")
			}
		}},
		"only in harmed requests": {fill: func(c *call) {
			c.harmIf(c.chance(0.3), cohort.Failed)

			if c.failsIn != "" {
				c.setResource("k8s.pod.name", fmt.Sprint("error-page-", c.chance(0.9)))
			}
		}},
		"pod that is replaced when the fault ends": {fill: func(c *call) {
			isReplaced := c.time > end.Add(-100*time.Second)
			c.setResource("k8s.pod.name", isReplaced)
			c.harmIf(!isReplaced, cohort.Failed)
		}},
		"customer that always fails": {fill: func(c *call) {
			customer := c.IntN(5)
			c.set("customer.id", customer)
			c.harmIf(c.chance(0.03), cohort.Failed)

			if customer == 0 {
				c.failsIn = "orders"
			}
		}},
		"slowest customer while all slow down": {kind: cohort.Slow, fill: func(c *call) {
			customer := c.IntN(5)
			c.set("customer.id", customer)

			if customer == 0 {
				c.duration *= 10
			}
			if c.inFault() {
				c.duration *= 4
			}
		}},
		"cohort of another owner": {fill: func(c *call) {
			customer := c.IntN(3)
			c.set("customer.id", customer)
			c.harmIf(c.chance(0.05), cohort.Failed)

			if customer == 0 && c.inFault() {
				c.failsIn = "web"
			}
		}},
		"hashed value": {fill: func(c *call) {
			customer := c.IntN(5)
			c.set("customer.id", strings.Repeat(fmt.Sprint("a", customer), 32))
			c.harmIf(customer == 0, cohort.Failed)
		}},
	} {
		assert.Empty(t, cohortOf(sc.diagnose()), name)
	}
}

func TestCountsAreWeighted(t *testing.T) {
	sc := scenario{requests: 4000, successWeight: 10, fill: func(c *call) {
		customer := c.IntN(4)
		c.set("customer.id", customer)
		c.harmIf(customer == 0 && c.chance(0.3), cohort.Failed)
	}}

	cause := sc.diagnose().Causes[0]
	require.NotNil(t, cause.Cohort)
	assert.InEpsilon(t, 300, cause.Cohort.Harmed, 0.2)
	assert.InEpsilon(t, 1000, cause.Cohort.Requests, 0.2)
	assert.InEpsilon(t, 3000, cause.Cohort.OtherRequests, 0.2)
	assert.Regexp(t, `^\d+ of \d+ requests to web \(GET /\) with customer.id=0 failed, compared with 0 of \d+ other requests \(estimated from a sample of \d+\)\.$`,
		cause.Cohort.Statement)
	assert.Equal(t, "Which requests?", cause.Why[3].Question)
}

func TestFlagVariantThatBeganWithTheHarmIsImplicated(t *testing.T) {
	for name, want := range map[string]struct {
		// The variant has the given share of the requests from the given time.
		from  evidence.Time
		share float64
		// isUnrelated makes the fault harm half of the requests, whatever their variant.
		isUnrelated bool

		cohort       string
		isImplicated bool
		kind         knowledge.Kind
	}{
		"partial rollout":         {from: onset, share: 0.3, cohort: "feature_flag.tax=true", isImplicated: true, kind: knowledge.BadConfig},
		"full rollout":            {from: onset, share: 1, isImplicated: true, kind: "errors"},
		"older variant":           {from: 0, share: 0.3, cohort: "feature_flag.tax=true", kind: "errors"},
		"earlier full rollout":    {from: onset.Add(-2 * time.Minute), share: 1, kind: "errors"},
		"unrelated rollout":       {from: onset, share: 0.9, isUnrelated: true, kind: "errors"},
		"response to an incident": {from: onset.Add(15 * time.Second), share: 1, isUnrelated: true, kind: "errors"},
	} {
		t.Run(name, func(t *testing.T) {
			d := scenario{fill: func(c *call) {
				isOn := c.time > want.from && c.chance(want.share)
				c.set(evidence.FlagPrefix+"tax", isOn)

				if want.isUnrelated {
					c.harmIf(c.chance(0.5), cohort.Failed)
				} else {
					c.harmIf(isOn, cohort.Failed)
				}
			}}.diagnose()

			assert.Equal(t, want.cohort, cohortOf(d))
			assert.Equal(t, want.kind, d.Causes[0].Kind)
			assert.Equal(t, knowledge.Kind("errors"), d.Causes[0].Mechanism)

			if !want.isImplicated {
				assert.Empty(t, d.Changes)
				return
			}

			require.Len(t, d.Changes, 1)
			assert.Equal(t, evidence.Change{Time: onset, Kind: evidence.Flag, Entity: "orders", Description: "tax began to evaluate to true"}, d.Changes[0].Change)
			assert.True(t, d.Changes[0].Implicated)
		})
	}
}

func TestCohortOfTwoAttributesIsFound(t *testing.T) {
	for n := range 6 {
		sc := trial(n)
		sc.fill = func(c *call) {
			country, method := c.IntN(4), c.IntN(2)

			c.addIrrelevant()
			c.set("country", country)
			c.set("payment.method", method)
			c.harmIf(country == 0 && method == 0, sc.kind)
		}

		assert.Equal(t, "Those with country=0 and payment.method=0.", sc.diagnose().Causes[0].Why[3].Answer, "trial %d", n)
	}
}
