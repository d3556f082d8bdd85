package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// The symptoms of the evidence that this package adds.
const (
	editSymptom    symptom.Kind = "new_config"
	problemSymptom symptom.Kind = "kubernetes_problem"
)

// maxWhySteps is the length of a 5-Why chain.
const maxWhySteps = 5

// tell returns the cause with the problem, if any, and with the guilty edit, which may be nil.
func (a *analysis) tell(guilty *assessment, assessed []assessment) result.Cause {
	c := a.cause
	c.NextSteps = nil
	c.MissingWitness = ""
	isDirect := false

	if p := a.problem; p != nil {
		a.tellProblem(&c)

		isDirect = p.Established || stopsTraffic(p.Reason)
	}

	// The problem of a new object says more than its creation.
	isNewObject := guilty != nil && a.problem != nil && guilty.edit.Operation == kube.Created && guilty.edit.Object == a.problem.Object
	if guilty != nil && !isNewObject {
		a.tellEdit(&c, guilty)

		isDirect = guilty.support == direct
		if guilty.support == coincident {
			c.LacksWitness("Only timing connects this change with the fault. Check that it ends after the revert.")
		}

		for i := range assessed {
			if other := &assessed[i]; other != guilty && other.support > cleared && !isDirect && a.precedesFault(other.edit) {
				c.NextSteps = append(c.NextSteps, signalsStep(fmt.Sprintf("Another change took effect at the same time, and may be the cause instead: %s.", other.edit.Edit)))
			}
		}
	}

	switch {
	case !a.isInCallGraph():
		c.LacksWitness("Only timing connects " + entity.ServiceName(c.Entity) + " with the harmed requests.")
	case isDirect && a.diagnosis.Verdict != result.Inconclusive:
		c.Confidence = max(c.Confidence, result.DirectConfidence)
	case isDirect:
		c.Confidence = result.CircumstantialConfidence
	case guilty == nil || guilty.support != compared:
		c.Confidence = min(c.Confidence, result.CircumstantialConfidence)
	}

	if isDirect {
		c.Witnesses = append(slices.Clip(c.Witnesses), result.Witness{Kind: result.StateWitness, Statement: a.directEvidence(guilty)})
	}

	c.Tied = c.Tied && !isDirect
	return c
}

// directEvidence returns the statement of the problem, or else the reason why an edit is guilty.
func (a *analysis) directEvidence(guilty *assessment) string {
	if a.problem != nil {
		return a.problem.Message
	}
	return guilty.reason
}

// signalsStep returns a step that needs the signals and changes of the affected services.
func signalsStep(text string) knowledge.Step {
	return knowledge.Step{View: knowledge.SignalsView, Text: text}
}

// isInCallGraph reports whether the cause is the harmed entity itself, a host, or has calls.
func (a *analysis) isInCallGraph() bool {
	id := entity.Identified(a.cause.Entity)
	for _, e := range a.snapshot.Edges {
		if e.Caller == id || e.Callee == id {
			return true
		}
	}

	for _, e := range a.snapshot.Entries {
		if slices.ContainsFunc(e.Charges, func(c evidence.Charge) bool { return c.Owner == id }) {
			return true
		}
	}
	return len(a.cause.Path) < 2 || a.problem != nil && a.problem.Object.Kind == "Node"
}

func (a *analysis) tellProblem(c *result.Cause) {
	p := a.problem
	d := describe(p)

	c.Kind = d.kind
	c.Object = p.Object
	c.Field = p.Field
	c.Problem = p.Reason
	c.Title = p.Object.String() + " " + d.title
	c.NextSteps = []knowledge.Step{{View: knowledge.LogsView, Text: d.nextStep}}

	// Without a wrong port or path, the process is at fault, and not the probe.
	if p.Reason == kube.FailingProbe && strings.HasSuffix(p.Field, "Probe") {
		c.Field = ""
	}
	if isHanging(p) {
		c.Problem = ""
	}

	// A state with the same statement is already a part of the story.
	if strings.Contains(c.Explanation, p.Message) {
		c.Explanation = p.Message
		return
	}

	o := symptom.Observation{Kind: problemSymptom, Entity: c.Entity, Strength: 1, Onset: p.Range.Start, Statement: p.Message}
	c.Explanation = p.Message + " " + firstStatement(a.cause)
	addAnswer(c, result.Step{Question: "What is wrong with " + p.Object.String() + "?", Answer: "It " + d.title + ".", Entity: c.Entity, Evidence: o})
}

func (a *analysis) tellEdit(c *result.Cause, guilty *assessment) {
	e, field := guilty.edit, guilty.field
	if e.Entity != c.Entity {
		c.Entity = e.Entity
		c.Path = c.Path[1:]
		c.Instances = nil
	}

	c.Object = e.Object
	c.Field = field.Path
	c.Kind = knowledge.BadConfig
	c.Title = fmt.Sprintf("%s has a faulty change of %s", e.Object, shortPath(field.Path))
	revert := fmt.Sprintf("Revert the change of %s.", e.Object)

	switch {
	case e.Operation != kube.Updated:
		c.Title = fmt.Sprintf("%s was %s", e.Object, e.Operation)
		c.Field = ""
		revert = fmt.Sprintf("Check whether %s was %s on purpose, and undo that if not.", e.Object, e.Operation)
	case effectOf(e.Edit, field) != code:
		c.Version = ""
	case a.cause.Kind == knowledge.BadDeploy && a.problem == nil:
		c.Kind = knowledge.BadDeploy
		c.Title = a.cause.Title
		revert = a.cause.NextSteps[0].Text
	default:
		c.Kind = knowledge.BadDeploy
	}

	if names := a.candidates(guilty); len(names) > 1 {
		last := len(names) - 1
		c.Title = fmt.Sprintf("%s has a faulty change of %s or %s", e.Object, strings.Join(names[:last], ", "), names[last])
	}

	statement := a.describeEdit(guilty)
	consequence := c.Explanation
	if a.problem == nil && c.Kind != knowledge.BadDeploy {
		consequence = firstStatement(a.cause) + " " + guilty.reason
	}

	c.Explanation = statement + " " + consequence
	c.NextSteps = slices.Insert(c.NextSteps, 0, signalsStep(revert))

	o := symptom.Observation{Kind: editSymptom, Entity: c.Entity, Strength: 1, Onset: e.At(), Statement: statement}
	answer := fmt.Sprintf("The configuration of %s.", entity.ServiceName(c.Entity))
	if c.Kind == knowledge.BadDeploy {
		answer = fmt.Sprintf("The image of %s.", entity.ServiceName(c.Entity))
	}
	addAnswer(c, result.Step{Question: "What changed?", Answer: answer, Entity: c.Entity, Evidence: o})
}

// candidates returns the names of the fields of a guilty edit that the evidence does not distinguish, the suspect first.
func (a *analysis) candidates(guilty *assessment) []string {
	const maxNames = 3

	names := []string{shortPath(guilty.field.Path)}
	for _, f := range guilty.edit.Fields {
		canCause := effectOf(guilty.edit.Edit, f).canCause(a.cause.Mechanism)
		if guilty.support != direct && f != guilty.field && canCause && !isItemName(f) {
			names = append(names, shortPath(f.Path))
		}
	}

	if len(names) > maxNames+1 {
		return append(names[:maxNames], fmt.Sprintf("%d other fields", len(names)-maxNames))
	}
	return names
}

// describeEdit states an edit with its suspect field, its manager and its time.
func (a *analysis) describeEdit(guilty *assessment) string {
	e := guilty.edit.Edit
	if e.Operation == kube.Updated {
		for _, f := range e.Fields {
			if f != guilty.field && !isItemName(f) {
				e.Omitted++
			}
		}

		e.Fields = []kube.FieldChange{guilty.field}
	}

	when := "when the fault began"
	if lead := a.onset.Sub(guilty.edit.At()).Round(time.Second); lead > 0 {
		when = fmt.Sprintf("%s before the fault", lead)
	}
	return fmt.Sprintf("%s (by %s, %s).", e, cmp.Or(e.Manager, "an unknown client"), when)
}

// firstStatement returns the evidence that shows the mechanism of c.
func firstStatement(c result.Cause) string {
	for _, o := range c.Evidence {
		if !isTrigger(o.Kind) {
			return o.Statement
		}
	}
	return ""
}

func isTrigger(kind symptom.Kind) bool { return kind == editSymptom || kind == "new_version" }

// addAnswer puts a step at the end of the why-chain of c and its evidence first. It replaces an earlier guess
// at a change. A chain that is full loses its second step, which is the nearest to the harm.
func addAnswer(c *result.Cause, step result.Step) {
	c.Why = slices.DeleteFunc(slices.Clone(c.Why), func(s result.Step) bool { return isTrigger(s.Evidence.Kind) })
	if len(c.Why) >= maxWhySteps {
		c.Why = slices.Delete(c.Why, 1, 2)
	}

	c.Why = append(c.Why, step)

	others := slices.DeleteFunc(slices.Clone(c.Evidence), func(o symptom.Observation) bool { return o.Kind == editSymptom })
	c.Evidence = slices.Insert(others, 0, step.Evidence)
}
