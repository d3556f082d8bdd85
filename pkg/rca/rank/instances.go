package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// family returns the symptoms that measure the same harm as kind.
func family(kind symptom.Kind) []symptom.Kind {
	switch {
	case slices.Contains(slowKinds, kind):
		return slowKinds
	case slices.Contains(failureKinds, kind), kind == symptom.ErrorLogs:
		return append(slices.Clip(failureKinds), symptom.ErrorLogs)
	}
	return []symptom.Kind{kind}
}

// deriveInstances adds a finding if the main symptom of n is confined to some instances.
func (a *analysis) deriveInstances(n *node) {
	// A stopped instance explains calls that fail, but not the errors of the running instances, nor
	// a fault that began much later.
	silence := n.find(symptom.Silence)
	if silence.present() && len(silence.Instances) > 0 && !n.has(symptom.Unanswered) &&
		(n.has(symptom.Errors, symptom.OwnErrors) || a.window.Fault.Start.Sub(silence.Onset) > exitMargin+interval(silence.Series)) {
		silence.Strength = 0
	}
	// Nor does it explain the delays of the running instances, unless calls fail as well.
	stopped := n.has(symptom.Unanswered, symptom.CallErrors) || !n.has(symptom.Latency, symptom.SelfTime)
	own := slices.DeleteFunc(n.present(), func(f *finding) bool {
		// Traffic describes the load balancer, and a state does not show that other instances are healthy.
		unspecific := f.Kind == symptom.TrafficUp || f.Kind == symptom.TrafficDown || f.Kind == symptom.Metric || f.definition.Severity != ""
		return f.Entity != n.ID || unspecific || f.Series == nil && len(f.Instances) == 0 || f.Kind == symptom.Silence && !stopped
	})
	for _, f := range own {
		if len(f.Instances) > 0 && (f.Kind == symptom.Silence || slices.Contains(family(own[0].Kind), f.Kind)) {
			o := derived(n, someInstances, "The symptoms of %s are confined to %s.", n.name(), enumerate(f.Instances))
			o.Instances = f.Instances
			a.addFinding(n, o)
			return
		}
	}
}
