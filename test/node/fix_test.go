package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// paste runs the command of the next step as a user would, and waits until it has ended the incident.
func (c *cluster) paste(t *testing.T, s scenario) {
	step := c.details(t, c.incidents(t, s.name)[0]).GetView().GetStep()
	require.NotEmpty(t, step.GetCommand(), "the next step has no command: %s", step)

	t.Logf("%s. %s\n%s", step.GetTitle(), step.GetDetail(), step.GetCommand())

	// The command must name its namespace.
	shell(t, s.name, "unset -f kubectl; "+step.GetCommand(), nil)

	for pasted := time.Now(); time.Since(pasted) < maxRecovery && c.wait(pollInterval); {
		if c.incidents(t, s.name)[0].GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED {
			t.Logf("resolved %.0f s after the command", time.Since(pasted).Seconds())
			return
		}
	}

	t.Error("the command did not end the incident")
}

func (c *cluster) details(t *testing.T, i *diagnosisv1.Incident) *diagnosisv1.Incident {
	var out diagnosisv1.GetIncidentResponse
	c.call(t, "incidents/"+i.GetId(), "", &out)

	return out.GetIncident()
}

// interfere edits the faulty object while its plan waits, which must make the plan void.
func (c *cluster) interfere(t *testing.T, s scenario, i *diagnosisv1.Incident) {
	plan := c.waitingPlan(t, i)
	s.run(t, s.interference)

	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		var current remediationv1.GetRemediationResponse
		c.call(t, "remediations/"+plan.GetId(), "", &current)

		assert.Equal(collect, remediationv1.RemediationState_REMEDIATION_STATE_VOID, current.GetRemediation().GetState())
		assert.Contains(collect, current.GetRemediation().GetReason(), "was modified")
	}, time.Minute, pollInterval)
}

// fixPartly removes the faulty object, and checks that the answer stays while the controller waits for its next attempt.
func (c *cluster) fixPartly(t *testing.T, s scenario) {
	const length = 45 * time.Second

	s.run(t, s.partialFix)

	for start := time.Now(); time.Since(start) < length && c.wait(pollInterval); {
		incidents := c.incidents(t, s.name)

		require.Empty(t, s.wronglyBlamed(incidents))
		c.checkTargets(t, s, incidents[0])
	}
}

// checkFacts checks that the page has the namespace of its requests, and nothing about other applications or the watcher.
func (c *cluster) checkFacts(t *testing.T, s scenario, i *diagnosisv1.Incident) {
	i = c.details(t, i)

	// One incident covers both twins, and its impact is in the namespace with more harm.
	harmed := []string{s.name}
	if s.hasTwin {
		harmed = append(harmed, s.twin().name)
	}

	if i.GetImpact().GetServiceId() != "" {
		assert.Contains(t, harmed, i.GetImpact().GetNamespace())
	}

	for _, f := range i.GetDifference().GetFacts() {
		assert.NotContains(t, f.GetText(), "unknown_service")

		for _, other := range scenarios() {
			if other.name != s.name {
				assert.NotContains(t, f.GetText(), " "+other.name+"/")
			}
		}
	}
}
