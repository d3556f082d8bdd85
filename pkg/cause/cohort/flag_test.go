package cohort_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
)

const taxFlag = evidence.FlagPrefix + "tax"

func TestVariantThatWorkedBeforeTheFaultIsNotImplicated(t *testing.T) {
	d := scenario{fill: func(c *call) {
		c.set(taxFlag, c.time > onset.Add(-12*time.Second))
		c.harmIf(c.chance(0.6), cohort.Failed)
	}}.diagnose()

	require.Len(t, d.Changes, 1)
	assert.False(t, d.Changes[0].Implicated)
	assert.Contains(t, d.Changes[0].Assessment, "were normal before the fault began")
}

func TestFlagThatTheBaselineNeverEvaluated(t *testing.T) {
	for name, test := range map[string]struct {
		inFault      func(*call)
		isImplicated bool
	}{
		"partial rollout": {isImplicated: true, inFault: func(c *call) {
			isOn := c.chance(0.3)
			c.set(taxFlag, isOn)
			c.harmIf(isOn, cohort.Failed)
		}},
		"full rollout": {isImplicated: true, inFault: func(c *call) {
			c.set(taxFlag, true)
			c.harmIf(c.chance(0.6), cohort.Failed)
		}},
		"flag of the error handler": {inFault: func(c *call) {
			if c.chance(0.6) {
				c.harmIf(true, cohort.Failed)
				c.set(taxFlag, true)
			}
		}},
	} {
		d := scenario{fill: func(c *call) {
			if c.inFault() {
				test.inFault(c)
			}
		}}.diagnose()

		require.Len(t, d.Changes, 1, name)
		assert.Equal(t, test.isImplicated, d.Changes[0].Implicated, name)
	}
}
