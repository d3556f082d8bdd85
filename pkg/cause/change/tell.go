package change

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

// The symptoms of the evidence that this package adds.
const (
	editSymptom    fact.Symptom = "new_config"
	problemSymptom fact.Symptom = "kubernetes_problem"
)

// maxWhySteps is the length of a 5-Why chain.
const maxWhySteps = 5

// tell returns the cause with the problem, if any, and with the suspects, if any.
func (a *analysis) tell(suspects, assessed []assessment) result.Cause {
	c := a.cause
	c.NextSteps = nil
	c.MissingWitness = ""

	var witness string
	var named *evidence.Edit

	isDirect, isCompared := false, false

	if p := a.problem; p != nil {
		a.tellProblem(&c)

		witness = p.Message
		isDirect = p.Established || stopsTraffic(p.Reason)
	}

	switch {
	case len(suspects) > 0 && a.isNewObject(suspects[0]):
		c.NextSteps = slices.Insert(c.NextSteps, 0, a.withCommand(signalsStep(a.fix(suspects)), suspects))
	case len(suspects) == 0:
		c.NextSteps = append(a.problemSteps(), c.NextSteps...)
	}

	if len(suspects) > 0 && !a.isNewObject(suspects[0]) {
		first := suspects[0]
		named = first.edit

		// The advice for the problem assumes that the deleted object is not needed.
		if named.Operation == kube.Deleted {
			c.NextSteps = nil
		}

		a.tellEdit(&c, suspects)
		c.IsObjectGuessed = first.relation == preceding

		if witness == "" || first.edit.Entity != a.problem.Entity {
			witness = first.reason
		}

		isDirect = first.support == direct && len(c.Candidates) == 0
		isCompared = first.support == compared

		switch {
		case first.edit.Operation == kube.Restarted:
			c.LacksWitness("Triflow does not read Secrets. Compare the credentials that the two sides use.")
		case len(c.Candidates) > 0:
			c.LacksWitness("The evidence does not decide between these fields. Revert them together, and apply them one at a time.")
		case first.support == coincident && first.relation == migrating:
			c.LacksWitness("Only timing connects this Job with the fault. Compare its logs with the failed statement.")
		case first.support == coincident:
			c.LacksWitness("Only timing connects this change with the fault. Check that it ends after the revert.")
		}
	}

	switch {
	case !a.isInCallGraph():
		c.LacksWitness("Only timing connects " + entity.ServiceName(c.Entity) + " with the affected requests.")
	case isDirect && a.cause.Leads():
		c.Confidence = max(c.Confidence, result.DirectConfidence)
		c.IsCircumstantial = false
	case isDirect:
		c.Confidence = result.DoubtedConfidence
	case !isCompared:
		c.IsCircumstantial = true
	}

	if isDirect {
		c.Witnesses = append(slices.Clip(c.Witnesses), result.Witness{Kind: result.StateWitness, Statement: witness})
	}

	// A comparison of instances clears the edits of other workloads, and direct evidence clears all.
	if isCompared {
		assessed = slices.DeleteFunc(slices.Clone(assessed), func(s assessment) bool { return s.edit.Entity != named.Entity })
	}
	if len(suspects) == 0 || !isDirect {
		a.tellOtherSuspects(&c, assessed, named)
	}

	c.Tied = c.Tied && !isDirect
	return c
}

// isNewObject reports whether a suspect is the creation of the object of the problem, which says more.
func (a *analysis) isNewObject(s assessment) bool {
	return a.problem != nil && s.edit.Operation == kube.Created && s.edit.Object == a.problem.Object
}

// tellOtherSuspects adds a step to c for each of the first changes that no evidence clears, other than that of an edit,
// which may be nil. It reports whether there is one, in which case c is not confirmed.
func (a *analysis) tellOtherSuspects(c *result.Cause, assessed []assessment, named *evidence.Edit) bool {
	const maxSteps = 3

	var steps []knowledge.Step
	var told []*evidence.Edit

	if named != nil {
		told = append(told, named)
	}

	for _, other := range a.bySupport(assessed) {
		isTold := slices.ContainsFunc(told, func(e *evidence.Edit) bool { return isSameChange(e, other.edit) })
		isSuspect := other.support > cleared && effectOf(other.edit.Edit, other.field) != none && a.precedesFault(other.edit)

		if isSuspect && !isTold && len(steps) < maxSteps {
			told = append(told, other.edit)
			steps = append(steps, signalsStep(fmt.Sprintf("Another change took effect at the same time, and may be the cause instead: %s.", other.edit.Edit)))
		}
	}

	if len(steps) == 0 {
		return false
	}

	c.NextSteps = slices.Concat(c.NextSteps, steps)
	c.IsCircumstantial = true
	c.MissingWitness = cmp.Or(c.MissingWitness, steps[0].Text)
	return true
}

// signalsStep returns a step that needs the signals and changes of the affected services.
func signalsStep(text string) knowledge.Step {
	return knowledge.Step{View: knowledge.SignalsView, Text: text}
}

// isInCallGraph reports whether the cause is the harmed entity itself, a host or a resolver, or has calls.
func (a *analysis) isInCallGraph() bool {
	id := entity.Identified(a.cause.Entity)
	for _, e := range a.snapshot.Edges {
		if e.Caller == id || e.Callee == id {
			return true
		}
	}

	if slices.ContainsFunc(a.diagnosis.Facts.Facts, func(f *fact.Fact) bool { return f.Source == fact.Charges && f.Entity == id }) {
		return true
	}
	return len(a.cause.Path) < 2 || a.hasFailedLookups() || a.problem != nil && a.problem.Object.Kind == "Node"
}

func (a *analysis) tellProblem(c *result.Cause) {
	p := a.problem
	d := describe(p)
	moveTo(c, p.Entity)

	c.Kind = d.kind
	c.Object = p.Object
	c.Field = p.Field
	c.Problem = p.Reason
	c.Title = p.Object.String() + " " + d.title
	c.Label = c.Title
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

	o := fact.Fact{Symptom: problemSymptom, Entity: c.Entity, Strength: 1, Onset: p.Range.Start, Text: p.Message}
	c.Explanation = p.Message + " " + firstStatement(a.cause)
	addAnswer(c, result.Step{Question: "What is wrong with " + p.Object.String() + "?", Answer: "It " + d.title + ".", Entity: c.Entity, Evidence: o})
}

// moveTo makes another entity the cause: a client on its path, a dependency, or the workload behind its address.
func moveTo(c *result.Cause, id string) {
	if id == c.Entity {
		return
	}

	if i := slices.Index(c.Path, id); i >= 0 {
		c.Path = c.Path[i:]
	} else {
		c.Path = append([]string{id}, c.Path...)
	}

	c.Entity = id
	c.Instances = nil
	c.Version = ""
	c.OtherSuspect = ""
	c.Witnesses = slices.DeleteFunc(slices.Clone(c.Witnesses), func(w result.Witness) bool { return w.Kind != result.ChargeWitness })
}

func (a *analysis) tellEdit(c *result.Cause, suspects []assessment) {
	first := suspects[0]
	e := first.edit
	moveTo(c, e.Entity)

	c.Object = e.Object
	c.Field = first.field.Path
	c.Title = title(suspects)
	c.Label = c.Title

	// The edit alone would not say where the harm is.
	if isClient := first.relation == competing || first.relation == migrating; isClient && e.Operation == kube.Created {
		c.Title = fmt.Sprintf("%s since %s was created", result.WithoutQuote(a.cause.Title), e.Object)
	}

	if candidates := candidatesOf(suspects); len(candidates) > 1 {
		c.Candidates = candidates
		c.Field = ""
	}

	switch {
	case e.Controller != kube.Object{}:
		c.Object = e.Controller
		c.Field = ""
	case e.Workload.Target.Joined != "" && len(c.Candidates) == 0:
		c.Field = kube.PodTemplatePath(e.Object.Kind) + "metadata.labels"
	case e.Operation != kube.Updated && e.Object.Kind != "LimitRange":
		c.Field = ""
	}

	fix := a.fix(suspects)
	hasImage := slices.ContainsFunc(suspects, func(s assessment) bool { return effectOf(s.edit.Edit, s.field) == code })
	isKnownDeploy := a.cause.Kind == knowledge.BadDeploy && a.problem == nil && c.Entity == a.cause.Entity && c.Field != ""

	c.Kind = knowledge.BadDeploy
	answer := fmt.Sprintf("The image of %s.", entity.ServiceName(c.Entity))

	switch {
	case !hasImage:
		c.Kind = knowledge.BadConfig
		c.Version = ""
		c.Evidence = slices.DeleteFunc(slices.Clone(c.Evidence), func(o fact.Fact) bool { return isTrigger(o.Symptom) })
		answer = fmt.Sprintf("The configuration of %s.", entity.ServiceName(c.Entity))
	case len(c.Candidates) > 0:
		answer = fmt.Sprintf("The image and the configuration of %s.", entity.ServiceName(c.Entity))
	case isKnownDeploy && e.Source.Tool == "":
		fix = a.cause.NextSteps[0].Text
		fallthrough
	case isKnownDeploy:
		c.Title = a.cause.Title
		c.Label = a.cause.Label
	}

	statement := a.describeEdit(suspects)
	consequence := c.Explanation

	switch {
	case a.problem != nil, hasImage && len(c.Candidates) == 0:
	case first.support == direct && c.Entity != a.cause.Entity:
		consequence = first.reason
	default:
		consequence = firstStatement(a.cause) + " " + first.reason
	}

	c.Explanation = statement + " " + consequence
	c.NextSteps = slices.Insert(c.NextSteps, 0, a.withCommand(signalsStep(fix), suspects))

	o := fact.Fact{Symptom: editSymptom, Entity: c.Entity, Strength: 1, Onset: e.At(), Text: statement}
	addAnswer(c, result.Step{Question: "What changed?", Answer: answer, Entity: c.Entity, Evidence: o})
}

// candidatesOf returns the distinct fields of some suspects. The fields of one variable or file, and those of a created or
// deleted object, count as one.
func candidatesOf(suspects []assessment) (candidates []result.ObjectField) {
	seen := map[result.ObjectField]bool{}

	for _, s := range suspects {
		next := result.ObjectField{Object: s.edit.Object, Path: s.field.Path}
		if s.edit.Operation != kube.Updated {
			next.Path = ""
		}

		setting := next
		if i := variable.FindStringIndex(next.Path); i != nil {
			setting.Path = next.Path[:i[1]]
		}

		if !seen[setting] {
			seen[setting] = true
			candidates = append(candidates, next)
		}
	}
	return candidates
}

var (
	variable = regexp.MustCompile(`\.env\[[^]]+\]`)
	// schedulingRule matches a path below an affinity, whose full form is too long for a title. Its group is the affinity.
	schedulingRule = regexp.MustCompile(`^(affinity\.\w+)\..*`)
)

func title(suspects []assessment) string {
	e, candidates := suspects[0].edit, candidatesOf(suspects)

	var names []string
	for _, c := range candidates {
		name := cmp.Or(schedulingRule.ReplaceAllString(shortPath(c.Path), "$1"), c.Object.Kind+" "+c.Object.Name)
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if line := suspects[0].field.Line; len(suspects) == 1 && line > 0 {
		names[0] += fmt.Sprintf(", line %d", line)
	}

	subject := e.Object.String()
	hasOtherObjects := slices.ContainsFunc(candidates, func(c result.ObjectField) bool { return c.Object != e.Object })

	switch {
	case e.Operation == kube.Restarted:
		return fmt.Sprintf("Credentials are refused since %s restarted: check %s", entity.ServiceName(e.Entity), alternatives(names, "Secrets"))
	case e.Controller != kube.Object{}:
		return fmt.Sprintf("%s made a faulty change of %s in %s %s", e.Controller, alternatives(names, "fields"), e.Object.Kind, e.Object.Name)
	case len(candidates) > 1 && e.Released:
		subject = e.Source.String()
	case hasOtherObjects:
		subject = "The update of " + entity.ServiceName(e.Entity)
	case e.Workload.Target.Joined != "":
		return fmt.Sprintf("%s was created, and receives requests of the Service %s", e.Object, e.Workload.Target.Joined)
	case e.ReplacesObject() && len(e.Fields) > 0:
		return subject + " was created again with other settings"
	case e.Operation != kube.Updated:
		return fmt.Sprintf("%s was %s", e.Object, e.Operation)
	}
	return subject + " has a faulty change of " + alternatives(names, "fields")
}

// alternatives returns a phrase such as "a, b or c". plural names the elements that it omits.
func alternatives(names []string, plural string) string { return alternativesWith(names, "or", plural) }

func alternativesWith(names []string, conjunction, plural string) string {
	const maxNames = 3

	if len(names) > maxNames+1 {
		names = append(names[:maxNames:maxNames], fmt.Sprintf("%d other %s", len(names)-maxNames, plural))
	}

	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " " + conjunction + " " + names[last]
}

// describeEdit states the suspect fields with their manager and their time.
func (a *analysis) describeEdit(suspects []assessment) string {
	e := suspects[0].edit

	when := "when the fault began"
	if lead := a.onset.Sub(e.At()).Round(time.Second); lead > 0 {
		when = fmt.Sprintf("%s before the fault", lead)
	}

	if e.Operation == kube.Restarted {
		return fmt.Sprintf("A container of %s started %s, and read %s.", entity.ServiceName(e.Entity), when, secretNames(suspects))
	}

	circumstances := when

	switch {
	case e.Released:
		circumstances = fmt.Sprintf("by %s, %s", describeRelease(e.Source), when)
	case e.Manager != "":
		circumstances = fmt.Sprintf("by %s, %s", e.Manager, when)
	}

	var edits []*evidence.Edit
	var parts []string

	for _, s := range suspects {
		if !slices.Contains(edits, s.edit) {
			edits = append(edits, s.edit)
			parts = append(parts, withSuspectFields(s.edit, suspects).String())
		}
	}

	text := fmt.Sprintf("%s (%s).", strings.Join(parts, ". "), circumstances)

	if e.Replaces != "" {
		text += fmt.Sprintf(" It replaces the ConfigMap %s.", e.Replaces)
	}
	if !e.UndoneRevert.IsZero() {
		text += " " + describeUndoing(e)
	}
	if start := firstStart(a.snapshot, e); start != nil && a.onset.Sub(e.At()) > volumeDelay && start.Time.Sub(e.At()) > volumeDelay {
		text += fmt.Sprintf(" It took effect %s later, when a container started.", start.Time.Sub(e.At()).Round(time.Second))
	}
	return text
}

// withSuspectFields returns e with only the fields that are suspects. It counts the others as omitted.
func withSuspectFields(e *evidence.Edit, suspects []assessment) kube.Edit {
	out := e.Edit
	out.Fields = nil

	for _, s := range suspects {
		if s.edit == e && s.field.Path != "" {
			out.Fields = append(out.Fields, s.field)
		}
	}

	out.Omitted += max(0, len(e.Settings())-len(out.Fields))
	return out
}

func secretNames(suspects []assessment) string {
	var names []string
	for _, c := range candidatesOf(suspects) {
		names = append(names, c.Object.String())
	}
	return strings.Join(names, ", ")
}

// firstStatement returns the evidence that shows the mechanism of c.
func firstStatement(c result.Cause) string {
	for _, o := range c.Evidence {
		if !isTrigger(o.Symptom) {
			return o.Text
		}
	}
	return ""
}

func isTrigger(kind fact.Symptom) bool { return kind == editSymptom || kind == "new_version" }

// addAnswer puts a step at the end of the why-chain of c and its evidence first. It replaces an earlier guess
// at a change. A chain that is full loses its second step, which is the nearest to the harm.
func addAnswer(c *result.Cause, step result.Step) {
	c.Why = slices.DeleteFunc(slices.Clone(c.Why), func(s result.Step) bool { return isTrigger(s.Evidence.Symptom) })
	if len(c.Why) >= maxWhySteps {
		c.Why = slices.Delete(c.Why, 1, 2)
	}

	c.Why = append(c.Why, step)

	others := slices.DeleteFunc(slices.Clone(c.Evidence), func(o fact.Fact) bool { return o.Symptom == editSymptom })
	c.Evidence = slices.Insert(others, 0, step.Evidence)
}
