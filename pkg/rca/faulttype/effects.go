package faulttype

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// grossMemoryEffect is the growth of memory, about 100 MiB, that waiting requests do not reach.
const grossMemoryEffect = 2

// DiscountResources weakens the use of resources that results from slow requests or from another resource.
func (n *Node) DiscountResources() {
	for _, f := range n.Findings {
		// Slow requests overlap more, which by itself raises resource usage a little.
		if slices.Contains(ResourceKinds, f.Kind) && f.Effect > 0 {
			f.Strength *= baseline.Exceeds(f.Effect, 1)
		}
	}

	// Allocation, paging and garbage collection use CPU time, whereas computing needs little memory.
	if memory := n.Find(symptom.Memory); memory.Present() && memory.Effect > 0 && n.Has(symptom.CPU) {
		if memory.Effect < grossMemoryEffect {
			n.Dismiss(symptom.Memory)
		} else {
			n.Find(symptom.CPU).sideEffect = true
		}
	}
}
