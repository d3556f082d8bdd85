package explain

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
)

// minUnalertedProbability is the probability from which a period without an alert has a cause.
const minUnalertedProbability = 0.3

// DiagnoseWithoutAlerts adds the changes to the compared facts of c, and ranks them. Nothing confirms such a cause.
func (c *Case) DiagnoseWithoutAlerts(w evidence.Window, m cause.Model) result.Diagnosis {
	// Without spans, only its request metrics show that an entity is harmed. Saturation is harm even if no request shows it yet.
	for _, f := range c.Facts {
		isOfRequests := f.Symptom == fact.Latency || f.Symptom == fact.Errors

		if f.Source == fact.Metrics && (isOfRequests && !c.Entities[f.Entity].IsTraced || f.IsSaturated) {
			f.Source = fact.Detector
			f.Harm = f.Strength
		}
	}

	c.AddChanges(w.Fault, w.Fault.End, w.Fault.Duration())
	candidates := cause.Rank(c.Input, m)

	var affected []string

	for _, f := range c.Facts {
		if f.Harm > 0 && f.IsClear() {
			affected = append(affected, f.Entity, f.Caller)
		}
	}

	if len(affected) == 0 || len(candidates) == 0 || candidates[0].Probability < minUnalertedProbability {
		return change.Explain(c.Scene, c.WithoutCause(w))
	}

	d := c.tell(candidates, Story{Window: w}, m)
	for i := range d.Causes {
		d.Causes[i].Affected = sortedIDs(affected)
	}

	return change.Explain(c.Scene, d).Unconfirmed()
}

// sortedIDs returns the distinct IDs that are not empty.
func sortedIDs(ids []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(ids)))
	return slices.DeleteFunc(sorted, func(id string) bool { return id == "" })
}
