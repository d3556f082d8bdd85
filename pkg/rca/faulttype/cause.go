package faulttype

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// maxEvidence and maxRejectedTypes keep a report short.
const maxEvidence, maxRejectedTypes = 5, 3

// Cause describes a classified node as a cause. path leads from it to the outermost affected entity. The confidence is
// the probability of its fault type.
func (g *Graph) Cause(n *Node, path []string) result.Cause {
	fault := n.fault().fault
	c := result.Cause{
		Entity: n.ID, Kind: fault.Kind, Mechanism: n.mechanism.fault.Kind,
		Instances: n.instances(), Version: n.version, Node: n.host,
		Confidence: n.fault().probability,
		Title:      n.Expand(fault.Title),
		Path:       path,
	}
	if fault.Kind == knowledge.BadDeploy && len(n.instancesOf(n.version)) > 0 {
		c.Instances = nil // they change during the rollout, and the version identifies them
	}

	findings := slices.Concat(n.Defining(n.trigger.fault), n.Defining(n.mechanism.fault), n.Present(), n.Findings[:1])
	c.ErrorText = cmp.Or(g.exitLog(n), g.errorText(findings, c.Path))
	c.Evidence = distinctFindings(findings)

	for _, f := range findings {
		c.Frame = cmp.Or(c.Frame, f.Frame)
	}

	c.Explanation = n.explanation()
	c.Why = g.why(n, c.Path)

	if fault.Kind == knowledge.Unknown {
		c.Title = cmp.Or(n.Expand(n.unknownTitle()), c.Title)
	}
	if f := n.refining(fault); f != nil {
		c.Title = cmp.Or(n.Expand(f.Definition.Title), c.Title)
	}

	c.NextSteps = n.nextSteps(fault)

	if fault != n.mechanism.fault && fault.Kind != knowledge.BadNode && n.mechanism.fault.Kind != knowledge.Unknown {
		c.NextSteps = append(c.NextSteps, n.nextSteps(n.mechanism.fault)...)
	}
	if n.coincident {
		const review = "Review the configuration or flag change of {entity} that coincides with the fault."
		c.NextSteps = append(c.NextSteps, knowledge.Step{View: knowledge.SignalsView, Text: review})
	}

	for i, step := range c.NextSteps {
		c.NextSteps[i].Text = n.Expand(step.Text)
	}
	return c
}

// unknownTitle returns what is known of a fault without a type, or "".
func (n *Node) unknownTitle() string {
	if n.title == "" && n.Has(symptom.Latency) && !n.Has(FailureKinds...) {
		return "{entity} is slow for an unknown reason"
	}
	return n.title
}

// refining returns the finding whose title and next steps are more specific than those of a fault type, or nil.
func (n *Node) refining(fault *knowledge.Fault) *Finding {
	defining := n.Defining(fault)
	if state := n.BadState(); state != nil && (fault.Kind == knowledge.Unknown || slices.Contains(defining, state)) {
		return state
	}

	for _, f := range defining {
		if f.Definition.Title != "" {
			return f
		}
	}
	return nil
}

// replacingKinds are the symptoms for which the texts of their fault type are not true. For example, the steps for an
// outage do not apply to a dependency that answers.
var replacingKinds = []symptom.Kind{failedCalls, "denied_access", "failed_statement", "wrong_results"}

// nextSteps returns a copy of the steps for a fault type of n.
func (n *Node) nextSteps(fault *knowledge.Fault) []knowledge.Step {
	switch f := n.refining(fault); {
	case f == nil:
		return slices.Clone(fault.NextSteps)
	case slices.Contains(replacingKinds, f.Kind):
		return slices.Clone(f.Definition.NextSteps)
	default:
		return slices.Concat(f.Definition.NextSteps, fault.NextSteps)
	}
}

// reason returns the sentence that explains a fault type of n.
func (n *Node) reason(fault *knowledge.Fault) string {
	if f := n.refining(fault); f != nil && fault.Kind == knowledge.Errors && slices.Contains(replacingKinds, f.Kind) {
		return n.Expand(f.Definition.Title) + "."
	}
	return n.Expand(fault.Why)
}

// explanation states the mechanism and the trigger with their main evidence.
func (n *Node) explanation() string {
	main := append(n.Defining(n.mechanism.fault), n.Findings...)[0]
	text := n.reason(n.mechanism.fault) + " " + main.Statement

	if trigger := n.Defining(n.trigger.fault); len(trigger) > 0 {
		// The mechanism of a faulty node is not that of one service.
		hasOwnMechanism := n.trigger.fault.Kind != knowledge.BadNode && n.mechanism.fault.Kind != knowledge.Unknown
		if !hasOwnMechanism {
			text = main.Statement
		}

		if trigger[0] != main {
			text += " " + trigger[0].Statement
		}
	}

	if f := n.Find(symptom.CriticalPath); f.Present() && f.Query != "" {
		text += " The slowest statement is: " + f.Query
	}
	return text
}

// errorText returns the first error message in the findings of the cause or, for a cause that reports
// none, in those of the nearest entity on the propagation path. A cause that is only slow explains no
// errors other than timeouts.
func (g *Graph) errorText(findings []*Finding, path []string) string {
	cause := g.byID[path[0]]
	onlySlow := cause.Has(SlowKinds...) && !cause.Has(FailureKinds...) && !cause.Has(symptom.Silence)
	for _, id := range path[1:] {
		findings = slices.Concat(findings, slices.DeleteFunc(g.byID[id].Present(), func(f *Finding) bool {
			return onlySlow && g.byID[id].Has(symptom.OwnErrors) && !symptom.IsTimeout(f.ErrorText)
		}))
	}

	text, owner := "", ""
	for _, f := range findings {
		if text == "" {
			text, owner = f.ErrorText, f.Entity
		}
		if f.ErrorText != "" && f.Template == nil && f.Entity == owner && strings.Contains(text, f.ErrorText) {
			return f.ErrorText // the same message without the rest of the log record
		}
	}
	return text
}

// distinctFindings returns the first findings that differ in their subject or in the form of their
// data, so that there is, for example, only one latency chart.
func distinctFindings(findings []*Finding) []symptom.Observation {
	type key struct {
		subject symptom.Kind
		chart   bool
	}
	var distinct []symptom.Observation
	seen := map[key]bool{}
	for _, f := range findings {
		if f.Kind == symptom.Metric && len(distinct) > 1 {
			continue // a metric of unknown meaning adds little to other evidence
		}

		k := key{f.Kind, f.Series != nil}
		if slices.Contains(SlowKinds, f.Kind) {
			k.subject = symptom.Latency
		} else if slices.Contains(FailureKinds, f.Kind) {
			k.subject = symptom.Errors
		}
		if !seen[k] && len(distinct) < maxEvidence {
			seen[k] = true
			distinct = append(distinct, f.Observation)
		}
	}
	return distinct
}

// instances returns the instances to which the symptoms are confined, if any.
func (n *Node) instances() []string {
	if f := n.Find(someInstances); f != nil {
		return f.Instances
	}
	return nil
}

// Expand replaces the placeholders in a text of the knowledge base.
func (n *Node) Expand(text string) string {
	peer := ""
	for _, f := range n.Defining(n.mechanism.fault) {
		peer = cmp.Or(peer, f.Peer)
	}

	instances := enumerate(n.instances())
	subject := fmt.Sprintf("Instance %s of %s is ", instances, n.Name())
	if len(n.instances()) > 1 {
		subject = fmt.Sprintf("Instances %s of %s are ", instances, n.Name())
	}
	return strings.NewReplacer(
		"Instance {instance} of {entity} is ", subject,
		"{condition}", n.condition(),
		"{entity}", n.Name(),
		"{peer}", cmp.Or(entity.ServiceName(peer), "a dependency"),
		"{instance}", instances,
		"Version {version}", versionPhrase("Version ", n.version, "The new version"),
		"version {version}", versionPhrase("version ", n.version, "the new version"),
		"{version}", cmp.Or(n.version, "unknown"),
		"{node}", n.host,
	).Replace(text)
}

// condition describes n in a phrase that follows "is". It prefers the harm to requests to other symptoms.
func (n *Node) condition() string {
	f := n.visibleFinding()

	switch {
	case n.Has(symptom.Errors, symptom.CallErrors, symptom.Latency, symptom.CallLatency) && f.Present():
		return f.condition()
	case n.Has(symptom.OwnErrors, symptom.ErrorOrigin):
		return "failing"
	case n.Has(symptom.SelfTime):
		return "slow"
	case f.Present():
		return f.condition()
	}
	return "faulty"
}

// enumerate returns a phrase such as "a, b and c".
func enumerate(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

func versionPhrase(prefix, version, unknown string) string {
	if version == "" {
		return unknown
	}
	return prefix + version
}

// RejectTypes returns the other measurable fault types that expect most of the symptoms of the cause.
func (g *Graph) RejectTypes(cause *Node) []result.Rejection {
	var rejected []result.Rejection
	overlap := map[knowledge.Kind]float64{}
	for _, fault := range g.Knowledge.Faults {
		for _, f := range cause.Present() {
			overlap[fault.Kind] += fault.Expected[f.Kind]
		}
		if overlap[fault.Kind] > 0 && cause.Find(slices.Concat(fault.Required...)...) != nil &&
			fault.AppliesTo(cause.Kind) && fault != cause.mechanism.fault && fault != cause.trigger.fault {
			reason := cmp.Or(objection(g.Knowledge, fault, cause), "It fits the symptoms less well than the reported type.")
			rejected = append(rejected, result.Rejection{Entity: cause.ID, Kind: fault.Kind, Reason: reason})
		}
	}
	slices.SortStableFunc(rejected, func(x, y result.Rejection) int { return cmp.Compare(overlap[y.Kind], overlap[x.Kind]) })
	return rejected[:min(len(rejected), maxRejectedTypes)]
}
