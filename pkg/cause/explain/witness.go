package explain

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

func (t *teller) addWitnesses(out *result.Cause, c *cause.Candidate) {
	add := func(kind result.WitnessKind, statement string) {
		out.Witnesses = append(out.Witnesses, result.Witness{Kind: kind, Statement: statement})
	}

	// The causal graph alone is no witness, because its edges rest on the facts of the other witnesses.
	isCharged := slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.Source == fact.Charges && f.Entity == c.Entity })

	if isCharged && c.Share >= minChargedShare {
		add(result.ChargeWitness, out.HarmShare)
	}

	if f := c.Control; f != nil && f.Confined != "" {
		add(result.ControlWitness, "The other replicas or versions of "+entity.ServiceName(c.Entity)+" do the same work without harm.")
	} else if f != nil {
		add(result.ControlWitness, f.Text)
	}

	if c.OwnSignal != nil {
		add(result.StateWitness, c.OwnSignal.Text)
	}
}

// missingWitness returns a sentence about what a cause lacks, followed by the check that would confirm it. It returns ""
// if the cause has its two witnesses. A bad state needs no other.
func (t *teller) missingWitness(out *result.Cause, c *cause.Candidate) string {
	name := entity.ServiceName(c.Entity)

	isCharged := len(out.Witnesses) > 0 && out.Witnesses[0].Kind == result.ChargeWitness

	// An exporter that cannot connect may have the fault itself.
	own := c.OwnSignal
	isState := own != nil && own.Source == fact.State && own.Harm > 0 && own.Symptom != fact.Unreachable

	switch {
	case c.TriggerFact != nil && c.TriggerFact.Source == fact.Change && c.TriggerFact.Strength < 1:
		return "Only timing connects the change with the fault. Check whether the symptoms end when it is undone."
	case isState:
		return ""
	case t.Entities[c.Entity].IsUnnamed:
		return "The calls have no address. Set server.address in their spans, or declare the store in the knowledge base."
	case !isCharged && t.hasCharges():
		return "No span shows that most affected requests reach " + name + ". Trace the calls to it, or check whether its other clients are affected too."
	case !isCharged:
		return "No traced request shows the fault. Send traces, or check whether the symptoms began in " + name + "."
	case len(out.Witnesses) < 2 && len(out.Path) < 2:
		return "No second source confirms the fault of " + name + ". Read its failed or slow traces and its logs."
	case len(out.Witnesses) < 2:
		return "No second source confirms the fault of " + name + ". Check whether its other callers are affected too."
	}

	return ""
}

// separatingCheck returns a check that decides between two candidates. It changes nothing.
func (t *teller) separatingCheck(a, b *cause.Candidate) string {
	for _, pair := range [][2]*cause.Candidate{{a, b}, {b, a}} {
		if f := pair[0].TriggerFact; f != nil && f.Source == fact.Change {
			return fmt.Sprintf("Review the change of %s. If it cannot explain the symptoms, the fault is in %s.",
				entity.ServiceName(pair[0].Entity), entity.ServiceName(pair[1].Entity))
		}
	}

	for _, pair := range [][2]*cause.Candidate{{a, b}, {b, a}} {
		client, server := pair[0].Entity, pair[1].Entity

		// A consumer takes no requests.
		isConsumer := t.Entities[client].Kind == evidence.Queue || pair[1].Mechanism.Kind == knowledge.ConsumerLag

		if slices.Contains(t.Entities[client].Dependencies, server) && !isConsumer {
			return fmt.Sprintf("Check whether %[2]s answers another client. If it does, the fault is in %[1]s, and otherwise in %[2]s.",
				entity.ServiceName(client), entity.ServiceName(server))
		}
	}

	return fmt.Sprintf("Check whether %[2]s works by itself, such as with its status command. If it does, the fault is in %[1]s.",
		entity.ServiceName(a.Entity), entity.ServiceName(b.Entity))
}
