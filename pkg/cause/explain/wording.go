package explain

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

// labelOf returns the name of the fault type of a candidate as a clause, with placeholders.
func labelOf(c *cause.Candidate) string {
	if c.Trigger != nil {
		return c.Trigger.Title
	}

	return mechanismOf(c)
}

// mechanismOf is like labelOf, but ignores the trigger.
func mechanismOf(c *cause.Candidate) string {
	if c.Symptom != nil && c.Symptom.Title != "" {
		return c.Symptom.Title
	}

	return c.Mechanism.Title
}

// whyOf returns the way in which the harm of a candidate arises, with placeholders.
func whyOf(c *cause.Candidate) string {
	if c.Symptom != nil && c.Symptom.Why != "" {
		return c.Symptom.Why
	}

	return c.Mechanism.Why
}

// stepsOf returns the advice for a candidate, with placeholders.
func stepsOf(c *cause.Candidate) (steps []knowledge.Step) {
	if c.Trigger != nil {
		steps = append(steps, c.Trigger.NextSteps...)
	}

	// The advice for a fault type may contradict a more specific symptom, as a failover does for a server that answers.
	if c.Symptom != nil && len(c.Symptom.NextSteps) > 0 {
		return append(steps, c.Symptom.NextSteps...)
	}

	return append(steps, c.Mechanism.NextSteps...)
}

// conditionOf returns the state of the faulty instances of a candidate.
func conditionOf(c *cause.Candidate) string {
	switch c.Mechanism.Kind {
	case knowledge.Down:
		return "down"
	case knowledge.SlowCode, knowledge.Queueing:
		return "slow"
	default:
		return "faulty"
	}
}

// placeholders returns the replacements in the texts of the knowledge base.
func (t *teller) placeholders(out *result.Cause, c *cause.Candidate) *strings.Replacer {
	peer := "a dependency"

	stores := slices.DeleteFunc(slices.Clone(t.Entities[c.Entity].Dependencies), func(id string) bool { return t.Entities[id].Kind != evidence.Database })
	if len(stores) == 1 {
		peer = entity.ServiceName(stores[0])
	}

	for _, f := range c.Defining {
		if f.Callee != "" {
			peer = entity.ServiceName(f.Callee)
		}
	}

	var grammar, replicas []string

	for _, id := range out.Instances {
		replicas = append(replicas, cmp.Or(t.replicaNames[id], id))
	}

	name := entity.ServiceName(c.Entity)

	if out.Version == "" {
		grammar = append(grammar, "Version {version}", "The new version", "version {version}", "the new version")
	}
	if len(replicas) > 1 {
		grammar = append(grammar, "Instance {instance} of {entity} is", "Instances "+strings.Join(replicas, " and ")+" of "+name+" are")
	}

	return strings.NewReplacer(append(grammar,
		"{entity}", name, "{peer}", peer, "{condition}", conditionOf(c), "{instance}", strings.Join(replicas, " and "),
		"{version}", cmp.Or(out.Version, "unknown"), "{node}", out.Node,
	)...)
}
