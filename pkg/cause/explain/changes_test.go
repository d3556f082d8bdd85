package explain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
)

func TestRollbackIsASuspectOnlyForAFaultOfItsOwnService(t *testing.T) {
	start := evidence.TimeOf(time.Date(2027, 1, 6, 7, 18, 0, 0, time.UTC))
	fault := evidence.Range{Start: start, End: start.Add(time.Minute)}

	deploy := evidence.Change{Time: start.Add(-3 * time.Minute), Kind: evidence.Deploy, Entity: "orders", Previous: "1.4.0", Version: "1.5.0"}
	rollback := evidence.Change{Time: start.Add(-30 * time.Second), Kind: evidence.Deploy, Entity: "orders", Previous: "1.5.0", Version: "1.4.0"}

	for harmed, isSuspect := range map[string]bool{"invoicer": false, "orders": true} {
		c := &inquiry{scene: &evidence.Snapshot{Changes: []evidence.Change{deploy, rollback}}}
		c.Facts = []*fact.Fact{{Entity: harmed, Symptom: fact.OwnErrors, Harm: 10, Strength: 1}}

		_, strength := c.assess(rollback, fault, fault.End, 0)
		assert.Equal(t, isSuspect, strength > 0, harmed)
	}
}

func TestConfirmedNeedsAControlFromTheTimeOfTheHarm(t *testing.T) {
	for isSequential, want := range map[bool]result.Verdict{false: result.Confirmed, true: result.Likely} {
		s := newShop(failures("orders", 100), &fact.Fact{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.",
			Confined: "orders", Version: "2", IsSequential: isSequential,
		})
		s.deploy("orders", "1", "2", 0)

		d := s.explain()
		assert.Equal(t, knowledge.BadDeploy, d.Causes[0].Kind)
		assert.Equal(t, want, d.Verdict)
	}
}

func TestRollbackDoesNotShiftTheBlame(t *testing.T) {
	for name, test := range map[string]struct {
		deploy, rollback time.Duration
		harmedVersions   []string
	}{
		"the rollback is nearer to the onset":    {deploy: -40 * time.Second, rollback: 5 * time.Second},
		"the restored version has the last harm": {deploy: -5 * time.Second, rollback: 40 * time.Second, harmedVersions: []string{"1", "2"}},
	} {
		s := newShop(failures("orders", 100), &fact.Fact{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.", Versions: test.harmedVersions,
		})
		s.deploy("orders", "1", "2", test.deploy)
		s.deploy("web", "7", "8", -2*time.Second)
		s.deploy("orders", "2", "1", test.rollback)

		first := s.explain().Causes[0]
		assert.Equal(t, "orders", first.Entity, name)
		assert.Equal(t, "2", first.Version, name)
	}
}

func TestRequestMetricImplicatesItsOnlyFailingVersion(t *testing.T) {
	errors := measuredFailures("back")
	errors.Confined = "back"
	errors.Version = "2"

	s := newShop(errors)
	s.deploy("back", "1", "2", -10*time.Minute)

	assert.Equal(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}

func TestVersionThatNoLongerRunsIsNoCause(t *testing.T) {
	s := newShop(failures("orders", 100))
	s.Fault.End = onset.Add(5 * time.Minute)
	s.deploy("orders", "1", "2", -5*time.Second)
	require.Equal(t, "2", s.explain().Causes[0].Version)

	s.deploy("orders", "2", "1", time.Minute)
	assert.NotEqual(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}

func TestDeployThatReplacesABlamedVersionIsNoCause(t *testing.T) {
	s := newShop(failures("orders", 100))
	s.deploy("orders", "2", "1", -5*time.Second)
	require.Equal(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)

	s.Blamed = []Version{{Entity: "orders", Name: "2"}}
	assert.NotEqual(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}
