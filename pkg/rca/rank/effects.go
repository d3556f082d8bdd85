package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minTimeoutSeconds is a delay that is too short to cause errors, such as that of exception handling.
	minTimeoutSeconds = 0.05
	// grossMemoryEffect is the growth of memory, about 100 MiB, that waiting requests do not reach.
	grossMemoryEffect = 2
)

// discountSideEffects weakens the symptoms of n that are significant but result from its other
// symptoms, or are too small to account for them.
func (n *node) discountSideEffects() {
	errors, delay := n.find(symptom.OwnErrors), n.find(symptom.SelfTime, symptom.Transit)
	if errors.present() && errors.evidence() > delay.evidence() && n.addedSeconds(symptom.SelfTime, symptom.Transit) < minTimeoutSeconds {
		n.dismiss(symptom.SelfTime, symptom.Transit, symptom.CriticalPath)
	}

	total := n.addedSeconds(symptom.Latency, symptom.SelfTime, symptom.Transit)
	if n.lacks(symptom.Latency) {
		total = max(total, n.addedSeconds(symptom.CallLatency))
	}
	if path := n.find(symptom.CriticalPath); path.present() && path.Score >= majorShare && path.During > 0 {
		// A request with many calls multiplies the delay of each.
		total = min(total, path.addedSeconds())
	}

	for _, f := range n.findings {
		if f.Kind == symptom.SelfTime || f.Kind == symptom.Transit || f.Kind == symptom.PoolWait {
			f.Strength *= share(f.addedSeconds(), total)
		}
	}
	n.discountResources()
}

// discountResources weakens the use of resources that results from slow requests or from another resource.
func (n *node) discountResources() {
	for _, f := range n.findings {
		// Slow requests overlap more, which by itself raises resource usage a little.
		if slices.Contains(resourceKinds, f.Kind) && f.Effect > 0 {
			f.Strength *= baseline.Exceeds(f.Effect, 1)
		}
	}

	// Allocation, paging and garbage collection use CPU time, whereas computing needs little memory.
	if memory := n.find(symptom.Memory); memory.present() && memory.Effect > 0 && n.has(symptom.CPU) {
		if memory.Effect < grossMemoryEffect {
			n.dismiss(symptom.Memory)
		} else {
			n.find(symptom.CPU).sideEffect = true
		}
	}
}
