package faulttype

import (
	"fmt"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that the knowledge base defines.
const (
	HeldConnections symptom.Kind = "held_connections"
	Stalls          symptom.Kind = "stalls"
	Precedence      symptom.Kind = "precedence"
	someInstances   symptom.Kind = "some_instances"
	OneNode         symptom.Kind = "one_node"
	NewVersion      symptom.Kind = "new_version"
	NewConfig       symptom.Kind = "new_config"
	amplification   symptom.Kind = "amplification"
	failedCalls     symptom.Kind = "failed_calls"
	dnsErrors       symptom.Kind = "dns_errors"
	crashLoop       symptom.Kind = "crash_loop"
)

// Derived returns a certain observation without a magnitude.
func Derived(n *Node, kind symptom.Kind, format string, args ...any) symptom.Observation {
	return symptom.Observation{Kind: kind, Entity: n.ID, Strength: 1, Score: ClearScore, Statement: fmt.Sprintf(format, args...)}
}
