package rank

import (
	"fmt"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that the knowledge base defines.
const (
	heldConnections symptom.Kind = "held_connections"
	stalls          symptom.Kind = "stalls"
	precedence      symptom.Kind = "precedence"
	someInstances   symptom.Kind = "some_instances"
	oneNode         symptom.Kind = "one_node"
	newVersion      symptom.Kind = "new_version"
	newConfig       symptom.Kind = "new_config"
	crashLoop       symptom.Kind = "crash_loop"
)

// derived returns a certain observation without a magnitude.
func derived(n *node, kind symptom.Kind, format string, args ...any) symptom.Observation {
	return symptom.Observation{Kind: kind, Entity: n.ID, Strength: 1, Score: clearScore, Statement: fmt.Sprintf(format, args...)}
}
