package explain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
)

func TestRollbackIsASuspectOnlyForAFaultOfItsOwnService(t *testing.T) {
	start := evidence.TimeOf(time.Date(2027, 1, 6, 7, 18, 0, 0, time.UTC))
	fault := evidence.Range{Start: start, End: start.Add(time.Minute)}

	deploy := evidence.Change{Time: start.Add(-3 * time.Minute), Kind: evidence.Deploy, Entity: "orders", Previous: "1.4.0", Version: "1.5.0"}
	rollback := evidence.Change{Time: start.Add(-30 * time.Second), Kind: evidence.Deploy, Entity: "orders", Previous: "1.5.0", Version: "1.4.0"}

	for harmed, isSuspect := range map[string]bool{"invoicer": false, "orders": true} {
		c := NewCase(&evidence.Snapshot{Changes: []evidence.Change{deploy, rollback}})
		c.Facts = []*fact.Fact{{Entity: harmed, Symptom: fact.OwnErrors, Harm: 10, Strength: 1}}

		_, strength := c.assess(rollback, fault, fault.End, 0)
		assert.Equal(t, isSuspect, strength > 0, harmed)
	}
}
