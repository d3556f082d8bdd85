package faulttype

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// grossMemoryEffect is the growth of memory, about 100 MiB, that waiting requests do not reach at once.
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
		if memory.Effect < grossMemoryEffect || n.wasBusyBefore(memory) {
			n.Dismiss(symptom.Memory)
		} else {
			n.Find(symptom.CPU).sideEffect = true
		}
	}
}

// wasBusyBefore reports whether n was slow and short of CPU while its memory usage was still measured as normal.
// The memory is then that of the waiting requests.
func (n *Node) wasBusyBefore(memory *Finding) bool {
	cpu, delay := n.Find(symptom.CPU), n.Find(SlowKinds...)
	if !delay.Present() || delay.Onset == 0 || cpu.Onset == 0 || memory.Series == nil {
		return false
	}

	// The onset of a gradual rise is uncertain, so a point must show the level.
	busy := max(cpu.Onset.Add(Interval(cpu.Series)), delay.Onset.Add(Interval(delay.Series)))
	at, _ := slices.BinarySearch(memory.Series.Times, busy)
	if at == len(memory.Series.Times) {
		return false
	}

	smallestIncrease := (memory.During - memory.Before) / memory.Effect
	return memory.Series.Values[at]-memory.Before < smallestIncrease
}
