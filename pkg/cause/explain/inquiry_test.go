package explain

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

func TestHostWithAHealthyReplicaIsNoSuspect(t *testing.T) {
	scene := &evidence.Snapshot{Entities: []evidence.Entity{{ID: "orders", Instances: []evidence.Instance{
		{ID: "a", Host: "node-1"}, {ID: "b", Host: "node-2"}, {ID: "c", Host: "node-2"},
	}}}}

	assert.Equal(t, "node-1", SuspectHost(scene, "orders", "a"))
	assert.Empty(t, SuspectHost(scene, "orders", "b"))
	assert.Empty(t, SuspectHost(scene, "orders", "unknown"))
}
