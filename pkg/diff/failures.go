package diff

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxGroups limits the errors, and the log messages, that are examined. The largest are kept.
	maxGroups = 5000
	// maxFindings limits those that remain after merging. It exceeds the number of facts in a response.
	maxFindings = 500
)

// ending is the way in which spans end.
type ending struct {
	outcome          summary.Outcome
	status, template string
}

func (r *row) ending() ending { return ending{r.Outcome, r.Status, r.Template} }

// finding is a group of unusual errors or log records.
type finding struct {
	*group
	examples map[id.Trace]bool
	text     string
	words    map[string]bool
}

func newFinding(g *group) *finding {
	text := g.message()
	return &finding{group: g, examples: g.traces(), text: text, words: words(text)}
}

// quotation returns the end of a sentence with the message of f.
func (f *finding) quotation() string {
	if slices.ContainsFunc(f.current(), func(r *row) bool { return r.Text != f.text }) && f.text != summary.Overflow {
		return ", such as " + quote(f.text)
	}

	return ": " + quote(f.text)
}

// messageIn returns the message that f has in some traces. Its other messages are similar, but may name another dependency.
func (f *finding) messageIn(traces map[id.Trace]bool) string {
	isShared := map[string]bool{}

	for _, r := range f.current() {
		if slices.ContainsFunc(r.Traces, func(t id.Trace) bool { return traces[t] }) {
			isShared[r.Template] = true
		}
	}

	if text := f.where(func(r *row) bool { return isShared[r.Template] }).message(); text != summary.Overflow {
		return text
	}

	return f.text
}

// overlap returns the share of some example traces that are among others.
func overlap(examples, others map[id.Trace]bool) float64 {
	shared := 0.0

	for t := range examples {
		if others[t] {
			shared++
		}
	}

	return ratio(shared, float64(len(examples)))
}

// mergeSimilar returns the findings of some groups, largest first. It merges those that have the same key and say the same.
func mergeSimilar[K comparable](all []*group, keyOf func(*row) K) (merged []*finding) {
	slices.SortStableFunc(all, func(a, b *group) int { return cmp.Compare(b.now.Count, a.now.Count) })

	for _, g := range all[:min(len(all), maxGroups)] {
		f := newFinding(g)

		i := slices.IndexFunc(merged, func(m *finding) bool {
			return keyOf(m.rows[0]) == keyOf(g.rows[0]) && m.absorbs(f)
		})
		if i < 0 {
			if len(merged) < maxFindings {
				merged = append(merged, f)
			}

			continue
		}

		merged[i].add(g.rows...)

		if merged[i].text == summary.Overflow {
			merged[i].text = f.text
			merged[i].words = f.words
		}

		for t := range f.examples {
			merged[i].examples[t] = true
		}
	}

	return merged
}

// absorbs reports whether a smaller finding says the same as f. Rare messages are examples of those beyond the limit.
func (f *finding) absorbs(smaller *finding) bool {
	template := f.rows[0].Template
	isExample := template == summary.Overflow && smaller.now.Count < minNotableCount

	return isExample || template == smaller.rows[0].Template || saySame(f.words, smaller.words)
}

// unusualEndings returns the errors of each step that are new or much more frequent than in the baseline.
func unusualEndings(steps groups[step]) (found []*group) {
	// A step with few spans in the baseline is compared with all steps of its name.
	var all []*row
	for _, g := range steps.all {
		all = append(all, g.rows...)
	}

	named := groupBy(all, (*row).namedStep)

	for _, spans := range steps.all {
		failed := filter(spans.rows, (*row).hasError)

		for e, g := range groupBy(failed, (*row).ending).all {
			reference := spans
			if spans.before.Count < minBaselineCount {
				reference = named.get(g.rows[0].namedStep())
			}

			if g.now.Count > 0 && isUnusual(g.now.Count, ratio(reference.usualCount(e), reference.before.Count)*spans.now.Count) {
				found = append(found, g)
			}
		}
	}

	return found
}

// usualCount returns the count of an ending in the baseline of g. For a new message, it returns the
// number of the messages that occurred once (Good 1953), since messages may contain names.
func (g *group) usualCount(e ending) float64 {
	if g.usualEndings == nil {
		g.countUsualEndings()
	}
	if count, isKnown := g.usualEndings[e]; isKnown {
		return count
	}

	e.template = ""
	if rare := g.rareEndings[e]; rare > minBaselineCount {
		return rare
	}

	return 0
}

func (g *group) countUsualEndings() {
	g.usualEndings = map[ending]float64{}
	g.rareEndings = map[ending]float64{}

	for _, r := range g.rows {
		if r.inBaseline {
			g.usualEndings[r.ending()] += r.Count
		}
	}

	for e, count := range g.usualEndings {
		if count == 1 {
			g.rareEndings[ending{outcome: e.outcome, status: e.status}]++
		}
	}
}

// compareFailures reports where unusual errors begin. An error above such an origin is listed only if it says
// something else.
func (c *comparison) compareFailures(logs []*finding) {
	type site struct {
		edge
		role    summary.Role
		outcome summary.Outcome
		status  string
	}

	failures := mergeSimilar(unusualEndings(c.steps), func(r *row) site { return site{r.edge, r.Role, r.Outcome, r.Status} })
	witnesses := slices.Concat(failures, logs)

	var origins, others []*finding

	for _, f := range failures {
		if f.isOrigin() {
			origins = append(origins, f)
		} else {
			others = append(others, f)
		}
	}

	explained := map[id.Trace]bool{}
	quoted := map[string]bool{}

	for i, f := range slices.Concat(origins, others) {
		isRepeated := i >= len(origins) && overlap(f.examples, explained) >= 0.5
		if isRepeated && covered(f.words, quoted) == 1 {
			continue
		}

		fact := c.failureFact(f)
		if isRepeated {
			fact.Text += " These follow other errors in their traces."
			fact.weight = weightRepeated * saturate(fact.harm, minNotableCount)
			fact.harm = 0
		} else if w := mostSpecific(f, witnesses); w != nil {
			text := w.messageIn(f.examples)
			fact.Text += fmt.Sprintf(" In the same traces, %s reports %s.", w.rows[0].sender.Label, quote(text))
			fact.quote += " " + text
			fact.Symptoms[0].Related = text
			fact.Row.setMessage(text)
		}

		fact.Entities = c.withMentions(fact.Entities, f.rows[0].sender, fact.quote)
		fact.Symptoms[0].Mentions = c.table.Mentions(f.rows[0].sender, fact.quote)

		if !f.isOrigin() {
			fact.Symptoms[0].Name = string(semantics.Errors)
			fact.Symptoms[0].Harm = 0
		}

		c.add(fact)

		for t := range f.examples {
			explained[t] = true
		}

		for word := range words(fact.quote) {
			quoted[word] = true
		}
	}
}

func (f *finding) isOrigin() bool {
	first := f.where(func(r *row) bool { return r.Flags&summary.Origin != 0 })
	return 2*first.now.Count >= f.now.Count
}

// mostSpecific returns the error or log template in the traces of f that adds most to a missing or short message, or nil.
func mostSpecific(f *finding, witnesses []*finding) (best *finding) {
	const minWords, enoughWords = 5, 12

	if len(f.words) >= minWords {
		return nil
	}

	var bestScore float64

	for _, w := range witnesses {
		shared := overlap(f.examples, w.examples)
		if shared < 0.3 || len(w.words) <= len(f.words)+1 || w.rows[0].Outcome == summary.OK {
			continue
		}

		score := shared * float64(min(len(w.words), enoughWords))
		if w.rows[0].sender == f.rows[0].sender {
			score *= 2
		}
		if score > bestScore {
			best = w
			bestScore = score
		}
	}

	return best
}

func (c *comparison) failureFact(f *finding) *Fact {
	top := f.largest()
	spans := c.spansOf(f.rows)
	all := totalOf(f.current(), c.steps, c.works)

	fact := &Fact{
		Kind: KindFailure, Entities: top.entities(), Onset: f.onset(), Source: f.source(),
		quote: f.text, status: top.Status, examples: f.examples,
		Figure: Figure{f.now.Count, all.now.Count}, Baseline: Figure{f.before.Count, all.before.Count},
		harm: f.now.Count - ratio(f.before.Count, spans.before.Count)*spans.now.Count, weight: 1,
	}
	fact.Notable = c.isNotable(f.group)

	// A failure after a long wait has also occupied a worker or a connection.
	fact.harm *= math.Sqrt(max(1, f.now.Mean()/harmfulSeconds))

	// Such a span need not harm its request.
	if top.Outcome < summary.Rejected {
		fact.harm /= 2
	}

	fact.Text = fmt.Sprintf("%.0f of %.0f %s %s", f.now.Count, all.now.Count, describe(f.current()), verbOf(top.Outcome))
	if top.Status != "" {
		fact.Text += " with status " + top.Status
	}
	if seconds := c.durationOf(f); seconds > 0 {
		fact.Text += " after " + phrase.Seconds(seconds)
	}
	if f.text != "" {
		fact.Text += f.quotation()
	}

	concentration := c.concentration(f.current(), spans.current(), countOf)
	fact.Text += "." + c.formatBefore(fact.Baseline) + concentration.sentence
	fact.Row = c.failureRow(f, all, concentration)

	symptom := failureSymptom(top, f.now.Mean())
	symptom.Harm = fact.harm
	symptom.Strength = strengthOf(fact)
	symptom.Status = top.Status
	symptom.FailedSeconds = max(c.durationOf(f), f.now.Mean())
	symptom.IsEarly = c.failsEarly(f, spans)
	symptom.locate(f.current(), Step{Calls: spans.now.Count, Harmed: f.now.Count}, concentration)

	if f.text != summary.Overflow {
		symptom.Quote = f.text
	}

	fact.Symptoms = []Symptom{symptom}

	return fact
}

// failsEarly reports whether some calls reach their callee and fail, although neither the callee nor the way to it is slower
// than before. calls has all spans of their steps.
func (c *comparison) failsEarly(f *finding, calls *group) bool {
	top := f.largest()
	if top.Role != summary.Call || top.Callee.Service == "" {
		return false
	}

	served := &group{}
	served.add(filter(c.requests, func(r *row) bool { return r.sender == top.callee && r.Request == top.Callee.Request })...)

	if min(served.now.Count, served.before.Count, calls.before.Count) < minBaselineCount {
		return false
	}

	// The self time of a call is its time in the network and in the queue of its callee.
	waitsOutside := f.now.Mean() > calls.before.Mean()+served.before.Mean()

	return !waitsOutside && served.slowerCount() < f.now.Count/2
}

// slowerCount returns the number of spans of the period that exceed the 90th percentile of the baseline, beyond the usual number.
func (g *group) slowerCount() float64 {
	// The margin keeps the bucket of that percentile below the limit.
	const margin = 1.2

	limit := margin * g.before.Quantile(0.9)

	return countAbove(&g.now, limit) - ratio(countAbove(&g.before, limit), g.before.Count)*g.now.Count
}

// durationOf returns the mean duration of failed spans in seconds, which shows a timeout. It returns 0 if only their
// self time is known.
func (c *comparison) durationOf(f *finding) float64 {
	var durations summary.Counts

	for _, r := range f.current() {
		switch {
		case r.Role == summary.Request:
			durations.Add(&c.durations.get(withoutMeasure(r)).now)
		case r.Role != summary.Internal && r.Callee.Service == "":
			durations.Add(&r.Counts)
		default:
			return 0
		}
	}

	return durations.Mean()
}

// withoutMeasure returns the key that the rows of the self time and the duration of a request have in common.
func withoutMeasure(r *row) summary.Key {
	k := r.Key
	k.Measure = summary.SelfTime
	k.Flags &^= summary.Entry

	return k
}

// isNotable reports whether there are too many errors or log records for a rare one that the baseline has missed.
func (c *comparison) isNotable(g *group) bool {
	if g.now.Count < minNotableCount {
		return false
	}

	return !c.hasBaseline() || surprise(g.now.Count, (g.before.Count+usualVariation)*c.scale()) >= minSurprise
}

func verbOf(o summary.Outcome) string {
	switch o {
	case summary.Canceled:
		return "are canceled"
	case summary.Warning:
		return "record an error"
	case summary.Rejected:
		return "are rejected"
	default:
		return "fail"
	}
}

// spansOf returns all spans of the steps of some rows.
func (c *comparison) spansOf(rows []*row) *group {
	all := &group{}
	for s := range groupBy(rows, (*row).step).all {
		all.add(c.steps.get(s).rows...)
	}

	return all
}

func (c *comparison) formatBefore(f Figure) string {
	switch {
	case !c.hasBaseline():
		return ""
	case f.Total == 0:
		return " The baseline has no such spans."
	}

	return fmt.Sprintf(" Before: %.0f of %.0f.", f.Value, f.Total)
}

// withMentions adds the entities that a message names.
func (c *comparison) withMentions(entities []*identity.Entity, author *identity.Entity, text string) []*identity.Entity {
	for _, e := range c.table.Mentions(author, text) {
		if !slices.Contains(entities, e) {
			entities = append(entities, e)
		}
	}

	return entities
}
