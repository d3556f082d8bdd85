package node

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

var (
	harmlessFor = flag.Duration("harmless", 30*time.Minute, "length of the scenario with harmless edits")
	update      = flag.Bool("update", false, "replace the recordings in testdata")
)

const (
	// stagger separates the faults, which would otherwise appear to have a common cause, and would saturate two cores.
	stagger = 30 * time.Second
	// baseline is the time with normal traffic before a fault, and observation the time for which the fault is left alone.
	baseline, observation = 75 * time.Second, 2 * time.Minute
	// maxRecovery is the time in which an approved plan must end.
	maxRecovery  = 6 * time.Minute
	pollInterval = 2 * time.Second
)

func TestOnNode(t *testing.T) {
	if os.Getenv("NODE_DIR") == "" {
		t.Skip("run make test-node")
	}

	var namespaces []string
	for s := range harmlessScenarios() {
		namespaces = append(namespaces, s.name)
	}

	for _, s := range scenarios() {
		namespaces = append(namespaces, s.name)
		if s.hasTwin {
			namespaces = append(namespaces, s.twin().name)
		}
	}

	serveEmptyRegistry(t)
	c := install(t, namespaces)

	for s, edits := range harmlessScenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			c.runHarmless(t, *s, edits)
		})
	}

	var started atomic.Int64
	for _, s := range scenarios() {
		t.Run(s.name, func(t *testing.T) {
			delay := time.Duration(started.Add(1)-1) * stagger
			t.Parallel()
			c.wait(delay)
			c.run(t, s)
		})
	}
}

func (c *cluster) runHarmless(t *testing.T, s scenario, edits []string) {
	const interval = 30 * time.Second

	c.deploy(t, s)
	c.startLoad(t, s.name)
	c.wait(baseline)

	for i := range int(*harmlessFor / interval) {
		s.run(t, edits[i%len(edits)])
		c.wait(interval)

		if i+1 == len(edits) {
			c.record(t, s)
		}
	}

	assert.Empty(t, titles(c.incidents(t, s.name)))
	assert.Empty(t, c.sink.notified(s.name))
	assert.NotContains(t, string(c.sink.recording(s.name)), credential)
}

func (c *cluster) run(t *testing.T, s scenario) {
	c.deploy(t, s)
	l := c.startLoad(t, s.name)

	if s.hasTwin {
		c.deploy(t, s.twin())
		c.startLoad(t, s.twin().name)
	}

	c.wait(baseline)

	if s.plant != "" {
		s.run(t, s.plant)
		c.wait(*harmlessFor)

		// The recording must show that the watcher reports the edit again.
		c.sink.forget(s.name)
		c.wait(baseline)
	}

	s.run(t, s.harmless)

	injected := time.Now()
	l.since.Store(&injected)
	s.run(t, s.inject)

	// The answer counts from the time at which it became right and stayed so.
	var answered time.Time
	var incidents []*diagnosisv1.Incident
	for time.Since(injected) < cmp.Or(s.observation, observation) && c.wait(pollInterval) {
		incidents = c.incidents(t, s.name)
		if s.mismatch(incidents) != "" {
			answered = time.Time{}
		} else if answered.IsZero() {
			answered = time.Now()
		}
	}

	c.record(t, s)
	require.Empty(t, s.mismatch(incidents))
	c.checkWatcherIsNoService(t)

	// A rollout that is stuck harms no request, so its time counts from the edit.
	harmed := injected
	if first := l.firstHarm.Load(); first != nil && first.Before(answered) {
		harmed = *first
	}

	i := incidents[0]
	t.Logf("%.0f s, %s, %s: %s", answered.Sub(harmed).Seconds(), i.GetSeverity(), i.GetVerdict(), i.GetTitle())

	t.Log(i.GetCauses()[0].GetExplanation(), i.GetCauses()[0].GetNextSteps())

	c.checkFacts(t, s, i)

	pages, approvals := 1, 1

	if s.interference != "" {
		c.interfere(t, s, i)
		approvals++
	}
	if s.partialFix != "" {
		c.fixPartly(t, s)
		approvals++
	}

	switch {
	case s.isPasted:
		c.paste(t, s)
	case s.isFixed && s.undo != "":
		c.fix(t, i)
		c.undo(t, s, time.Minute)

		pages++ // the incident reopens
	case s.isFixed:
		c.fix(t, i)
	case s.undo != "":
		c.approve(t, i)
		c.undo(t, s, 13*time.Second)
	}

	s.run(t, s.kept)

	t.Log(c.sink.notified(s.name))

	// The first symptoms in a second application can be a notice, which joins the incident when it begins to page.
	paged := c.sink.paged(s.name)
	assert.Equal(t, pages, count(paged, "incident.opened"))
	assert.LessOrEqual(t, count(paged, "plan.approval_required"), approvals)
	assert.Len(t, c.incidents(t, s.name), 1)

	if s.hasTwin {
		assert.Equal(t, titles(c.incidents(t, s.name)), titles(c.incidents(t, s.twin().name)))
	}

	c.checkTargets(t, s, i)
}

// twin returns the second application of s.
func (s scenario) twin() scenario { return scenario{name: s.name + "-twin", values: s.values} }

// checkTargets checks that no plan restarts anything, or changes an object of a healthy workload.
func (c *cluster) checkTargets(t *testing.T, s scenario, i *diagnosisv1.Incident) {
	_, faulty, _ := strings.Cut(s.object, "/")

	for _, plan := range c.plans(t, i) {
		for _, step := range plan.GetSteps() {
			if step.GetKind() == remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST {
				continue
			}

			t.Logf("%s: %s", plan.GetState(), step.GetDryRun())
			assert.NotEqual(t, remediationv1.ActionKind_ACTION_KIND_RESTART, step.GetKind(), "a restart cannot help")

			if name := step.GetTarget().GetName(); name != "" {
				isExpected := strings.HasPrefix(name, cmp.Or(faulty, "api")) || name == s.workload
				assert.True(t, isExpected, "the plan changes %s", step.GetTarget())
			}
		}
	}
}

// undo restores the fault after a delay, as a reconciler does. The incident must say so, and offer no further revert.
func (c *cluster) undo(t *testing.T, s scenario, delay time.Duration) {
	c.wait(delay)
	s.run(t, s.undo)
	c.wait(observation)

	i := c.incidents(t, s.name)[0]
	t.Log(i.GetState(), i.GetWarnings())
	assert.Contains(t, strings.Join(i.GetWarnings(), " "), "undid the revert")

	for _, plan := range c.plans(t, i) {
		assert.NotEqual(t, remediationv1.RemediationState_REMEDIATION_STATE_PLANNED, plan.GetState(), plan.GetTitle())
	}
}

// record saves the telemetry of a scenario with the logs of the node and, if requested, as test data.
func (c *cluster) record(t *testing.T, s scenario) {
	lines := c.sink.recording(s.name)
	assert.NotContains(t, string(lines), credential)

	writeRecording(t, filepath.Join(os.Getenv("NODE_DIR"), "logs", filepath.Base(s.recordingPath())), lines)

	if *update {
		writeRecording(t, s.recordingPath(), lines)
	}
}

func (c *cluster) plans(t *testing.T, i *diagnosisv1.Incident) []*remediationv1.Remediation {
	var plans remediationv1.ListRemediationsResponse
	c.call(t, "remediations?incident_id="+i.GetId(), "", &plans)

	if reason := plans.GetNoPlanReason(); reason != "" {
		t.Log("no plan: " + reason)
	}
	return plans.GetRemediations()
}

// waitingPlan returns the plan that changes the cluster.
func (c *cluster) waitingPlan(t *testing.T, i *diagnosisv1.Incident) (plan *remediationv1.Remediation) {
	for _, p := range c.plans(t, i) {
		isFix := p.GetSteps()[0].GetKind() != remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST
		if isFix && p.GetState() == remediationv1.RemediationState_REMEDIATION_STATE_PLANNED {
			plan = p
		} else if isFix {
			t.Logf("%s: %s", p.GetState(), p.GetSteps()[0])
		}
	}
	require.NotNil(t, plan, "no plan awaits approval")
	return plan
}

func (c *cluster) approve(t *testing.T, i *diagnosisv1.Incident) *remediationv1.Remediation {
	plan := c.waitingPlan(t, i)

	c.call(t, "remediations/"+plan.GetId()+":approve", fmt.Sprintf(`{"planHash": %q}`, plan.GetPlanHash()), &remediationv1.ApproveRemediationResponse{})
	return plan
}

// fix approves the plan that changes the cluster, and waits until it has ended the incident.
func (c *cluster) fix(t *testing.T, i *diagnosisv1.Incident) {
	plan := c.approve(t, i)
	approved := time.Now()

	var current remediationv1.GetRemediationResponse
	for time.Since(approved) < maxRecovery && c.wait(pollInterval) {
		c.call(t, "remediations/"+plan.GetId(), "", &current)

		isRecovered := current.GetRemediation().GetState() == remediationv1.RemediationState_REMEDIATION_STATE_RECOVERED
		if isRecovered && c.details(t, i).GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED {
			t.Logf("recovered and resolved %.0f s after the approval: %s", time.Since(approved).Seconds(), plan.GetSteps()[0].GetDryRun())
			return
		}
	}

	t.Errorf("the plan did not end the incident: %s", current.GetRemediation())
}

func count(items []string, item string) (n int) {
	for _, other := range items {
		if other == item {
			n++
		}
	}
	return n
}

func (c *cluster) checkWatcherIsNoService(t *testing.T) {
	for _, name := range []string{entity.UnknownService, kube.WatcherService} {
		var entities assemblyv1.ListEntitiesResponse
		c.call(t, "entities?service="+name, "", &entities)
		assert.Empty(t, entities.GetEntities(), name)

		var records logsv1.SearchLogsResponse
		c.call(t, "logs?pageSize=1&service="+name, "", &records)
		assert.Equal(t, name == kube.WatcherService, len(records.GetLogs()) > 0, name)
	}
}
