package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestStreamThatIsAheadEntersCheckpoints(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	ahead := evidence.TimeOf(now.Add(9 * time.Minute))

	assert.Equal(t, evidence.TimeOf(now.Add(maxCheckpointLead)), checkpointLimit(now, nil))
	assert.Equal(t, ahead, checkpointLimit(now, []evidence.Time{evidence.TimeOf(now), ahead}))
}
