package rank

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minConfinedScore is the deviation from which a difference between instances is unlikely to be due to
// a few unusual requests.
const minConfinedScore = 2 * noiseScore

// confinement returns the instances to which the main symptoms of n are confined, if any.
func (n *node) confinement() []string {
	var confined *finding
	widespread := 0.0
	for _, f := range n.present() {
		switch {
		case f.Entity != n.ID || f.Kind == symptom.TrafficUp || f.Kind == symptom.TrafficDown || f.Kind == symptom.Metric:
			// These describe a caller or the load balancer, or have no known meaning.
		case f.definition.Severity != "":
			// A state does not show that the other instances are healthy.
		case len(f.Instances) > 0:
			confined = cmp.Or(confined, f)
		case f.Series != nil && f.local():
			widespread = max(widespread, f.evidence())
		}
	}
	if confined == nil || confined.size < math.Log1p(minConfinedScore/noiseScore) || confined.evidence() < widespread*redundancy {
		return nil
	}
	return confined.Instances
}

func (a *analysis) deriveInstances(n *node) {
	if instances := n.confinement(); len(instances) > 0 {
		o := derived(n, someInstances, "The symptoms of %s are confined to %s.", n.name(), strings.Join(instances, ", "))
		o.Instances = instances
		a.addFinding(n, o)
	}
}

// affectedInstances returns the instances that have the symptoms of n.
func (a *analysis) affectedInstances(n *node) []evidence.Instance {
	confined := n.find(someInstances)
	return slices.DeleteFunc(slices.Clone(n.Instances), func(i evidence.Instance) bool {
		if confined != nil {
			return !slices.Contains(confined.Instances, i.ID)
		}
		return !i.Seen.Overlaps(a.window.Fault) && !n.has(symptom.Silence)
	})
}

// common returns the value of a field that all instances share, or "".
func common(instances []evidence.Instance, field func(evidence.Instance) string) string {
	if len(instances) == 0 || slices.ContainsFunc(instances, func(i evidence.Instance) bool { return field(i) != field(instances[0]) }) {
		return ""
	}
	return field(instances[0])
}
