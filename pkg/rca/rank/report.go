package rank

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A likely cause is more probable than all others together, and a confirmed one nine times as probable.
	likelyConfidence, confirmedConfidence = 0.5, 0.9
	// CircumstantialConfidence is the highest confidence of a cause without direct evidence.
	CircumstantialConfidence = 0.85
	// DirectConfidence is that of a cause whose own system reports the fault.
	DirectConfidence = 0.95
	// tieRatio is the ratio of two confidences above which their order is not meaningful.
	tieRatio = 0.8
	// maxEvidence and maxRejectedTypes keep a report short.
	maxEvidence, maxRejectedTypes = 5, 3
)

// report completes a diagnosis with the causes of one fault.
func (a *analysis) report(d Diagnosis, r ranking) Diagnosis {
	limit := 1.0

	for _, h := range r {
		d.Candidates = append(d.Candidates, Candidate{Entity: h.ID, Features: h.features})
	}

	for i, h := range r[:min(len(r), maxCauses)] {
		c := a.cause(h)
		c.OtherSuspect = h.otherSuspect

		// Doubt about the type lowers the confidence but does not change the order of entities.
		c.Confidence = min(c.Confidence, limit, a.confidenceLimit(h.node))
		if check := a.decidingCheck(h.node); check != "" {
			c.Confidence = min(c.Confidence, CircumstantialConfidence)
			c.NextSteps = append(c.NextSteps, knowledge.Step{View: knowledge.SignalsView, Text: h.expand(check)})
		}

		limit = c.Confidence
		d.Causes = append(d.Causes, c)
		if i > 0 && h.probability >= tieRatio*r[0].probability {
			d.Causes[0].Tied, d.Causes[i].Tied = true, true
		} else if i > 0 {
			d.Rejected = append(d.Rejected, Rejection{h.ID, c.Kind, rejectEntity(h, r[0])})
		}
	}

	d.Rejected = append(d.Rejected, a.rejectTypes(r[0].node)...)
	d.Verdict = verdict(&d.Causes[0])
	d.Changes = a.reportChanges(r[0].node)
	return d
}

func verdict(first *Cause) Verdict {
	switch {
	case first.Tied || first.Confidence < likelyConfidence:
		return Inconclusive
	case first.Confidence < confirmedConfidence || first.Kind == knowledge.Unknown:
		return Likely
	}
	return Confirmed
}

func (a *analysis) cause(h hypothesis) Cause {
	fault := h.fault().fault
	c := Cause{
		Entity: h.ID, Kind: fault.Kind, Mechanism: h.mechanism.fault.Kind,
		Instances: h.instances(), Version: h.version, Node: h.host,
		Confidence: h.probability * h.fault().probability,
		Title:      h.expand(fault.Title),
		Path:       a.path(h.node, h.affected),
	}
	if fault.Kind == knowledge.BadDeploy && len(h.instancesOf(h.version)) > 0 {
		c.Instances = nil // they change during the rollout, and the version identifies them
	}

	findings := slices.Concat(h.defining(h.trigger.fault), h.defining(h.mechanism.fault), h.present(), h.findings[:1])
	c.ErrorText = cmp.Or(a.exitLog(h.node), a.errorText(findings, c.Path))
	c.Evidence = distinctFindings(findings)
	c.Explanation = h.explanation()
	c.Why = a.why(h.node, c.Path)
	for _, n := range h.affected {
		c.Affected = append(c.Affected, n.ID)
	}
	if fault.Kind == knowledge.Unknown {
		c.Title = cmp.Or(h.expand(h.unknownTitle()), c.Title)
	}
	if f := h.refining(fault); f != nil {
		c.Title = cmp.Or(h.expand(f.definition.Title), c.Title)
		c.NextSteps = slices.Clone(f.definition.NextSteps)
	}

	c.NextSteps = append(c.NextSteps, fault.NextSteps...)
	if fault != h.mechanism.fault && fault.Kind != knowledge.BadNode && h.mechanism.fault.Kind != knowledge.Unknown {
		c.NextSteps = append(c.NextSteps, h.mechanism.fault.NextSteps...)
	}
	if h.coincident {
		const review = "Review the configuration or flag change of {entity} that coincides with the fault."
		c.NextSteps = append(c.NextSteps, knowledge.Step{View: knowledge.SignalsView, Text: review})
	}

	for i, step := range c.NextSteps {
		c.NextSteps[i].Text = h.expand(step.Text)
	}
	return c
}

// unknownTitle returns what is known of a fault without a type, or "".
func (n *node) unknownTitle() string {
	if n.title == "" && n.has(symptom.Latency) && !n.has(failureKinds...) {
		return "{entity} is slow for an unknown reason"
	}
	return n.title
}

// refining returns the finding whose title and next steps are more specific than those of a fault type, or nil.
func (n *node) refining(fault *knowledge.Fault) *finding {
	defining := n.defining(fault)
	if state := n.badState(); state != nil && (fault.Kind == knowledge.Unknown || slices.Contains(defining, state)) {
		return state
	}

	for _, f := range defining {
		if f.definition.Title != "" {
			return f
		}
	}
	return nil
}

// explanation states the mechanism and the trigger with their main evidence.
func (n *node) explanation() string {
	main := append(n.defining(n.mechanism.fault), n.findings...)[0]
	text := n.expand(n.mechanism.fault.Why) + " " + main.Statement

	if trigger := n.defining(n.trigger.fault); len(trigger) > 0 {
		// The mechanism of a faulty node is not that of one service.
		hasOwnMechanism := n.trigger.fault.Kind != knowledge.BadNode && n.mechanism.fault.Kind != knowledge.Unknown
		if !hasOwnMechanism {
			text = main.Statement
		}

		if trigger[0] != main {
			text += " " + trigger[0].Statement
		}
	}

	if f := n.find(symptom.CriticalPath); f.present() && f.Query != "" {
		text += " The slowest statement is: " + f.Query
	}
	return text
}

// errorText returns the first error message in the findings of the cause or, for a cause that reports
// none, in those of the nearest entity on the propagation path. A cause that is only slow explains no
// errors other than timeouts.
func (a *analysis) errorText(findings []*finding, path []string) string {
	cause := a.byID[path[0]]
	onlySlow := cause.has(slowKinds...) && !cause.has(failureKinds...) && !cause.has(symptom.Silence)
	for _, id := range path[1:] {
		findings = slices.Concat(findings, slices.DeleteFunc(a.byID[id].present(), func(f *finding) bool {
			return onlySlow && a.byID[id].has(symptom.OwnErrors) && !symptom.IsTimeout(f.ErrorText)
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
func distinctFindings(findings []*finding) []symptom.Observation {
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
		if slices.Contains(slowKinds, f.Kind) {
			k.subject = symptom.Latency
		} else if slices.Contains(failureKinds, f.Kind) {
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
func (n *node) instances() []string {
	if f := n.find(someInstances); f != nil {
		return f.Instances
	}
	return nil
}

// expand replaces the placeholders in a text of the knowledge base.
func (n *node) expand(text string) string {
	peer := ""
	for _, f := range n.defining(n.mechanism.fault) {
		peer = cmp.Or(peer, f.Peer)
	}

	instances := enumerate(n.instances())
	subject := fmt.Sprintf("Instance %s of %s is ", instances, n.name())
	if len(n.instances()) > 1 {
		subject = fmt.Sprintf("Instances %s of %s are ", instances, n.name())
	}
	return strings.NewReplacer(
		"Instance {instance} of {entity} is ", subject,
		"{condition}", n.condition(),
		"{entity}", n.name(),
		"{peer}", cmp.Or(entity.ServiceName(peer), "a dependency"),
		"{instance}", instances,
		"Version {version}", versionPhrase("Version ", n.version, "The new version"),
		"version {version}", versionPhrase("version ", n.version, "the new version"),
		"{version}", cmp.Or(n.version, "unknown"),
		"{node}", n.host,
	).Replace(text)
}

// condition describes n in a phrase that follows "is". It prefers the harm to requests to other symptoms.
func (n *node) condition() string {
	f := n.visibleFinding()

	switch {
	case n.has(symptom.Errors, symptom.CallErrors, symptom.Latency, symptom.CallLatency) && f.present():
		return f.condition()
	case n.has(symptom.OwnErrors, symptom.ErrorOrigin):
		return "failing"
	case n.has(symptom.SelfTime):
		return "slow"
	case f.present():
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

// rejectEntity returns the reason why h is less probable than the first cause.
func rejectEntity(h, first hypothesis) string {
	switch {
	case h.lacks(impactKinds...):
		return fmt.Sprintf("The requests of %s are neither slower nor failing.", h.name())
	case slices.Contains(first.affected, h.node) && !h.connected():
		return fmt.Sprintf("The symptoms of %s are consistent with a dependency on %s.", h.name(), first.name())
	case slices.Contains(first.affected, h.node) && !slices.Contains(first.induced, h.node):
		return fmt.Sprintf("%s depends on %s, whose fault explains its symptoms.", h.name(), first.name())
	case slices.Contains(first.affected, h.node):
		return fmt.Sprintf("The symptoms of %s result from the calls of %s.", h.name(), first.name())
	}
	return fmt.Sprintf("%s has weaker evidence and does not account for %s in %s.", h.name(), first.findings[0].definition.Description, first.name())
}

// rejectTypes returns the other measurable fault types that expect most of the symptoms of the cause.
func (a *analysis) rejectTypes(cause *node) []Rejection {
	var rejected []Rejection
	overlap := map[knowledge.Kind]float64{}
	for _, fault := range a.Knowledge.Faults {
		for _, f := range cause.present() {
			overlap[fault.Kind] += fault.Expected[f.Kind]
		}
		if overlap[fault.Kind] > 0 && cause.find(slices.Concat(fault.Required...)...) != nil &&
			fault.AppliesTo(cause.Kind) && fault != cause.mechanism.fault && fault != cause.trigger.fault {
			reason := cmp.Or(objection(a.Knowledge, fault, cause), "It fits the symptoms less well than the reported type.")
			rejected = append(rejected, Rejection{cause.ID, fault.Kind, reason})
		}
	}
	slices.SortStableFunc(rejected, func(x, y Rejection) int { return cmp.Compare(overlap[y.Kind], overlap[x.Kind]) })
	return rejected[:min(len(rejected), maxRejectedTypes)]
}
