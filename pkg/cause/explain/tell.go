package explain

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

const (
	// maxCauses and maxEvidence keep a report short.
	maxCauses   = 3
	maxEvidence = 5
	// minListedProbability omits the candidates that are far behind.
	minListedProbability = 0.02
	// Two candidates are tied unless the first is tiedOdds times as probable. A confirmed cause needs confirmingOdds besides its
	// witnesses.
	tiedOdds       = 2
	confirmingOdds = 20
	// minChargedShare is the part of the harm that must lead to a cause for the charges to be its witness.
	minChargedShare = 0.6
)

// teller turns a ranking into a diagnosis.
type teller struct {
	*inquiry
	window evidence.Window
}

// withCauses returns d with the causes of some candidates, of which there is at least one.
func (t *teller) withCauses(d result.Diagnosis, candidates []cause.Candidate) result.Diagnosis {
	d.Changes = reportChanges(t.changes, candidates[0].TriggerFact)

	odds := math.Inf(1)
	if len(candidates) > 1 {
		odds = candidates[0].Probability / candidates[1].Probability
	}

	isUndecided := odds < tiedOdds

	for n, c := range candidates {
		isTied := isUndecided && n < 2

		if n == 0 || isTied || n < maxCauses && c.Probability >= minListedProbability {
			d.Causes = append(d.Causes, t.causeOf(&c))
			d.Causes[n].Tied = isTied
		} else {
			reason := fmt.Sprintf("Its facts give it a probability of %.0f%%, against %.0f%% for the first cause.", 100*c.Probability, 100*d.Causes[0].Confidence)
			d.Rejected = append(d.Rejected, result.Rejection{Entity: c.Entity, Kind: c.Mechanism.Kind, Reason: reason})
		}
	}

	first := &d.Causes[0]
	t.addWitnesses(first, &candidates[0])

	if odds < confirmingOdds {
		first.OtherSuspect = candidates[1].Entity
		first.LacksWitness(t.separatingCheck(&candidates[0], &candidates[1]))
	} else if check := t.missingWitness(first, &candidates[0]); check != "" {
		first.LacksWitness(check)
	}

	return d.Reassessed()
}

func (t *teller) causeOf(c *cause.Candidate) result.Cause {
	fault := cmp.Or(c.Trigger, c.Mechanism)

	out := result.Cause{
		Entity: c.Entity, Kind: fault.Kind, Mechanism: c.Mechanism.Kind, Confidence: min(c.Probability, result.MaxConfidence),
		Path: t.pathFrom(c.Entity),
	}

	if f := c.TriggerFact; f != nil {
		out.Node = f.Node

		if f.Symptom == fact.NewVersion {
			out.Version = f.Version
		} else {
			out.Instances = t.replicasOf(c.Entity)
		}
	}

	facts := t.evidenceOf(c)
	for _, f := range facts {
		out.Evidence = append(out.Evidence, t.withChart(f))
	}

	harm := t.leadingHarm(c)
	expand := t.placeholders(&out, c).Replace

	// A caller repeats the error of an entity in less specific words.
	own := slices.DeleteFunc(slices.Clone(c.Facts), func(f *fact.Fact) bool { return f.Entity != c.Entity })

	out.ErrorText = errorTextOf(slices.Concat(own, c.Facts, facts, t.callsOf(c.Entity), []*fact.Fact{harm}))
	out.Title = t.title(harm, c, out.ErrorText)

	// A bad state is a fact that has a name in the knowledge base.
	if harm.Source == fact.State && harm.Entity == c.Entity && c.Mechanism.Kind != knowledge.Unknown {
		out.Title = expand(mechanismOf(c))
	}

	out.Hotspot = t.hotspotOf(c)
	out.Label = expand(labelOf(c))
	out.Explanation = out.Label + "."

	// A message has the facts of package diff in a section of their own.
	for _, f := range facts {
		isListed := f.Source == fact.Spans || f.Source == fact.Logs || f.Key != ""

		if !isListed && !strings.HasPrefix(out.Explanation, f.Text) {
			out.Explanation += " " + f.Text
		}
	}

	if _, span := exampleOf(allTraces(t.scene), t.window.Fault, isOf(c.Entity)); span != nil && out.ErrorText != "" {
		out.Frame = span.Frame
	}

	if t.hasCharges() && c.Share > 0 {
		out.HarmShare = fmt.Sprintf("%.0f%% of the harm leads to %s.", 100*c.Share, entity.ServiceName(c.Entity))
	}

	out.Why = t.whyChain(c, harm, facts, expand)

	for _, step := range stepsOf(c) {
		out.NextSteps = append(out.NextSteps, knowledge.Step{View: step.View, Text: expand(step.Text)})
	}

	if len(c.Defining) > 0 && c.Defining[0].IsGuessed && c.Defining[0].Series != nil {
		text := "The meaning of " + c.Defining[0].Series.Name + " is a guess. Declare it in the knowledge base."
		out.NextSteps = append(out.NextSteps, knowledge.Step{Text: text})
	}

	return out
}

// withChart returns a copy of a fact for a report. A harm that no metric has measured gets the chart of its owner.
func (t *teller) withChart(f *fact.Fact) fact.Fact {
	shown := *f

	for n, chart := range t.Charts {
		isSameHarm := chart.Owner == f.Entity && f.IsDelay() == (chart.Series.Signal == evidence.Latency)

		if isSameHarm && f.Harm > 0 && shown.Series == nil && (f.Source == fact.Charges || !t.hasCharges()) {
			shown.Series = &t.Charts[n].Series
		}
	}

	return shown
}

// evidenceOf returns the facts that define the fault type of a candidate, and then its most important ones.
func (t *teller) evidenceOf(c *cause.Candidate) (distinct []*fact.Fact) {
	// An action needs the share of the calls that fail, which only the charges have.
	charges := slices.DeleteFunc(slices.Clone(c.Facts), func(f *fact.Fact) bool { return f.Source != fact.Charges })

	if harm := t.leadingHarm(c); len(charges) == 0 && harm.Caller == c.Entity {
		charges = append(charges, harm)
	}

	for _, f := range slices.Concat([]*fact.Fact{c.TriggerFact}, c.Defining[:min(len(c.Defining), 1)], charges[:min(len(charges), 1)], c.Facts) {
		isRepeated := f == nil || slices.ContainsFunc(distinct, func(other *fact.Fact) bool { return other.Text == f.Text })

		if !isRepeated && len(distinct) < maxEvidence {
			distinct = append(distinct, f)
		}
	}

	return distinct
}

// leadingHarm returns the largest harm in a candidate or its calls, or else the largest of all harm, or else its first fact.
func (t *teller) leadingHarm(c *cause.Candidate) *fact.Fact {
	order := func(f *fact.Fact) []float64 {
		isOwn := f.Entity == c.Entity || f.Caller == c.Entity
		return []float64{oneIf(f.Source != fact.Spans), oneIf(isOwn), f.Harm}
	}

	harms := slices.DeleteFunc(slices.Clone(t.Facts), func(f *fact.Fact) bool { return f.Harm == 0 })
	if len(harms) == 0 {
		return c.Facts[0]
	}

	return slices.MaxFunc(harms, func(a, b *fact.Fact) int { return slices.Compare(order(a), order(b)) })
}

// callsOf returns the facts about the calls that an entity makes.
func (t *teller) callsOf(id string) []*fact.Fact {
	return slices.DeleteFunc(slices.Clone(t.Facts), func(f *fact.Fact) bool { return f.Caller != id })
}

// errorTextOf returns the first quote that is more than a status, or else the first.
func errorTextOf(facts []*fact.Fact) (text string) {
	var quotes []string

	for _, f := range facts {
		if f.IsClear() && min(fact.Specificity(f.Quote), fact.TimeoutText) > fact.Specificity(text) {
			text = f.Quote
		}

		quotes = append(quotes, f.Quote)
	}

	return fact.WithReason(text, quotes)
}

// hotspotOf returns the source of the added load of a candidate, or else the step with its largest harm, or nil.
func (t *teller) hotspotOf(c *cause.Candidate) *result.Hotspot {
	// The added requests may enter the system at a caller of the candidate.
	if c.Mechanism.Kind == knowledge.Overload {
		for _, f := range t.Facts {
			if f.Symptom != fact.TrafficUp || f.Caller != "" || !f.IsClear() {
				continue
			}
			if source := t.sourceOf(f); source != nil {
				return source
			}
		}

		return nil
	}

	at := slices.IndexFunc(c.Facts, func(f *fact.Fact) bool { return f.Source == fact.Spans && f.Harm > 0 })
	if at < 0 || c.Facts[at].Step == nil || !c.Facts[at].IsClear() {
		return nil
	}

	step := c.Facts[at].Step
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

	// A store has commands and no routes.
	noun := step.Kind
	if noun == "route" && t.Entities[c.Facts[at].Entity].Kind == evidence.Database {
		noun = "operation"
	}

	return &result.Hotspot{
		Kind: step.Kind, Name: step.Name, Description: fmt.Sprintf("The most affected %s is %s.", noun, step.Name),
		Before: duration(step.UsualSeconds), During: duration(step.Seconds), Calls: int(step.Calls), Harmed: int(step.Harmed),
	}
}

// sourceOf returns the caller that sends the added requests of a fact, or nil.
func (t *teller) sourceOf(added *fact.Fact) *result.Hotspot {
	var tried []string

	for _, trace := range t.scene.Traces {
		at := slices.IndexFunc(trace.Spans, func(s evidence.Span) bool { return s.Parent < 0 && s.Entity == added.Entity })
		if at < 0 || slices.Contains(tried, trace.Spans[at].Name) {
			continue
		}

		entry := cohort.Entry{Entity: added.Entity, Operation: trace.Spans[at].Name}
		tried = append(tried, entry.Operation)

		if added.Step != nil && entry.Operation != added.Step.Name {
			continue
		}
		if source := cohort.FindSource(t.scene, entry, t.window); source != nil {
			return &result.Hotspot{Kind: result.SourceHotspot, Name: source.Key + "=" + source.Value, Description: source.Statement}
		}
	}

	return nil
}

func (t *teller) replicasOf(id string) (replicas []string) {
	for _, f := range t.Facts {
		if f.Confined == id && f.Replica != "" && f.IsClear() && !slices.Contains(replicas, f.Replica) {
			replicas = append(replicas, f.Replica)
		}
	}

	slices.Sort(replicas)

	return replicas
}

// pathFrom returns a shortest chain of dependents from an entity to the worst harmed one. If there is none, it has just these two.
func (t *teller) pathFrom(id string) []string {
	if t.Harmed == "" {
		return []string{id}
	}

	userOf := map[string]string{t.Harmed: ""}

	for queue := []string{t.Harmed}; len(queue) > 0; queue = queue[1:] {
		for _, used := range t.Entities[queue[0]].Dependencies {
			if _, isReached := userOf[used]; !isReached {
				userOf[used] = queue[0]
				queue = append(queue, used)
			}
		}
	}

	// The harmed calls show the caller, if there are several.
	for _, f := range t.Facts {
		if _, isReached := userOf[f.Caller]; isReached && f.Entity == id && f.Harm > 0 && f.Symptom != fact.Lag {
			userOf[id] = f.Caller
			break
		}
	}

	path := []string{id}
	for next := userOf[id]; next != "" && !slices.Contains(path, next); next = userOf[next] {
		path = append(path, next)
	}

	if !slices.Contains(path, t.Harmed) {
		path = append(path, t.Harmed)
	}

	return path
}

// whyChain leads from the harm to the trigger of a candidate. Each step has a fact that no earlier step has used.
func (t *teller) whyChain(c *cause.Candidate, harm *fact.Fact, facts []*fact.Fact, expand func(string) string) (steps []result.Step) {
	used := map[string]bool{}

	add := func(question, answer string, choices ...*fact.Fact) {
		for _, f := range choices {
			if f != nil && f.Text != "" && !used[f.Text] {
				used[f.Text] = true
				steps = append(steps, result.Step{Question: question, Answer: answer, Entity: f.Entity, Evidence: t.withChart(f)})

				return
			}
		}
	}

	party := cmp.Or(t.Party, "The callers of "+entity.ServiceName(t.Harmed)+".")
	add("Who is harmed?", party, &fact.Fact{Symptom: harm.Symptom, Entity: t.Harmed, Text: t.Impact})

	if harm.Harm > 0 {
		add("Where does the harm arise?", "In "+entity.ServiceName(harm.Entity)+".", harm)
	}

	others := slices.DeleteFunc(slices.Concat(c.Defining, facts), func(f *fact.Fact) bool { return f == c.TriggerFact })
	add("How does it arise?", expand(whyOf(c)), others...)

	if c.Trigger != nil {
		add("What changed?", expand(c.Trigger.Why), c.TriggerFact)
	}

	return steps
}

// listNames returns a phrase such as "a, b and c" for at least two IDs.
func listNames(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, entity.ServiceName(id))
	}

	return phrase.List(names)
}
