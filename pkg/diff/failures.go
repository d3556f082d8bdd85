package diff

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxGroups limits the errors, and the log messages, that are examined. The largest are kept.
	maxGroups = 5000
	// maxMergedGroups limits those that remain after merging. It exceeds the number of findings in a response.
	maxMergedGroups = 500
)

// ending is the way in which spans end.
type ending struct {
	outcome          summary.Outcome
	status, template string
}

func (r *row) ending() ending { return ending{r.Outcome, r.Status, r.Template} }

// errorGroup is a group of unusual errors or log records.
type errorGroup struct {
	*group
	examples map[id.Trace]bool
	text     string
	words    map[string]bool
}

func newErrorGroup(g *group) *errorGroup {
	text := g.message()
	return &errorGroup{group: g, examples: g.traces(), text: text, words: words(text)}
}

// quotation returns the end of a sentence with the message of f.
func (f *errorGroup) quotation() string {
	if slices.ContainsFunc(f.current(), func(r *row) bool { return r.Text != f.text }) && f.text != summary.Overflow {
		return ", such as " + quote(f.text)
	}

	return ": " + quote(f.text)
}

// messageIn returns the message that f has in some traces. Its other messages are similar, but may name another dependency.
func (f *errorGroup) messageIn(traces map[id.Trace]bool) string {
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

// mergeSimilar returns the groups of some groups, largest first. It merges those that have the same key and say the same.
func mergeSimilar[K comparable](all []*group, keyOf func(*row) K) (merged []*errorGroup) {
	slices.SortStableFunc(all, func(a, b *group) int { return cmp.Compare(b.now.Count, a.now.Count) })

	for _, g := range all[:min(len(all), maxGroups)] {
		f := newErrorGroup(g)

		i := slices.IndexFunc(merged, func(m *errorGroup) bool {
			return keyOf(m.rows[0]) == keyOf(g.rows[0]) && m.absorbs(f)
		})
		if i < 0 {
			if len(merged) < maxMergedGroups {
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

// absorbs reports whether a smaller group says the same as f. Rare messages are examples of those beyond the limit.
func (f *errorGroup) absorbs(smaller *errorGroup) bool {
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
func (c *comparison) compareFailures(logs []*errorGroup) {
	type site struct {
		edge
		role    summary.Role
		outcome summary.Outcome
		status  string
	}

	failures := mergeSimilar(unusualEndings(c.steps), func(r *row) site { return site{r.edge, r.Role, r.Outcome, r.Status} })
	witnesses := slices.Concat(failures, logs)

	var origins, others []*errorGroup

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

		var related string

		finding := c.failureFinding(f)
		if isRepeated {
			finding.Text += " These follow other errors in their traces."
			finding.weight = weightRepeated * saturate(finding.harm, minNotableCount)
			finding.harm = 0
		} else if w := mostSpecific(f, witnesses); w != nil {
			related = w.messageIn(f.examples)
			finding.Text += fmt.Sprintf(" In the same traces, %s reports %s.", w.rows[0].sender.Label, quote(related))
			finding.quote += " " + related
			finding.Row.setMessage(related)
		}

		finding.Entities = c.withMentions(finding.Entities, f.rows[0].sender, finding.quote)
		c.completeFailure(finding, f, related)
		c.add(finding)

		for t := range f.examples {
			explained[t] = true
		}

		for word := range words(finding.quote) {
			quoted[word] = true
		}
	}
}

func (f *errorGroup) isOrigin() bool {
	first := f.where(func(r *row) bool { return r.Flags&summary.Origin != 0 })
	return 2*first.now.Count >= f.now.Count
}

// mostSpecific returns the error or log template in the traces of f that adds most to a missing or short message, or nil.
func mostSpecific(f *errorGroup, witnesses []*errorGroup) (best *errorGroup) {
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

func (c *comparison) failureFinding(f *errorGroup) *Finding {
	top := f.largest()
	spans := c.spansOf(f.rows)
	all := totalOf(f.current(), c.steps, c.works)

	finding := &Finding{
		Kind: KindFailure, Entities: top.entities(), Onset: f.onset(), Source: f.source(),
		quote: f.text, status: top.Status, examples: f.examples,
		Figure: Figure{f.now.Count, all.now.Count}, Baseline: Figure{f.before.Count, all.before.Count},
		harm: f.now.Count - ratio(f.before.Count, spans.before.Count)*spans.now.Count, weight: 1,
	}
	finding.Notable = c.isNotable(f.group)

	// A failure after a long wait has also occupied a worker or a connection.
	finding.harm *= math.Sqrt(max(1, f.now.Mean()/harmfulSeconds))

	// Such a span need not harm its request.
	if top.Outcome < summary.Rejected {
		finding.harm /= 2
	}

	finding.Text = fmt.Sprintf("%.0f of %.0f %s %s", f.now.Count, all.now.Count, describe(f.current()), verbOf(top.Outcome))
	if top.Status != "" {
		finding.Text += " with status " + top.Status
	}
	if seconds := c.durationOf(f); seconds > 0 {
		finding.Text += " after " + phrase.Seconds(seconds)
	}
	if f.text != "" {
		finding.Text += f.quotation()
	}

	concentration := c.concentration(f.current(), spans.current(), countOf)
	finding.Text += "." + c.formatBefore(finding.Baseline) + concentration.sentence
	finding.Row = c.failureRow(f, all, concentration)

	counted := failureFact(top, f.now.Mean())
	counted.Harm = max(0, finding.harm)
	counted.Strength = max(0, strengthOf(finding))
	counted.FailedSeconds = max(c.durationOf(f), f.now.Mean())
	counted.Status = statusText(top.Status)
	counted.FailureRatio = ratio(f.now.Count, spans.now.Count)
	locate(counted, f.current(), fact.Step{Calls: spans.now.Count, Harmed: f.now.Count}, concentration)

	finding.facts = []*fact.Fact{counted}

	return finding
}

// completeFailure sets the parts of the fact of some errors that depend on their traces. related is a longer message in those
// traces, or "".
func (c *comparison) completeFailure(finding *Finding, errors *errorGroup, related string) {
	f := finding.facts[0]

	if errors.text != summary.Overflow {
		f.Quote = errors.text
	}
	if !errors.isOrigin() {
		f.Symptom = fact.Errors
		f.Harm = 0
	}

	f.Key = keyOf(f, cmp.Or(related, f.Quote), "")
	f.Quote = cmp.Or(bestQuote(f.Quote, related), f.Status)
	f.Mentions = idsOf(c.table.Mentions(errors.rows[0].sender, finding.quote))

	// Requests that hang have no spans yet, so their service looks as fast as before.
	hangs := func(other *fact.Fact) bool { return other.Symptom == fact.Unfinished && other.Entity == f.Entity }

	if f.Caller != "" && f.IsClear() && fact.IsDeadlineExceeded(f.Quote) && c.failsEarly(errors) && !c.has(hangs) {
		f.Text = fmt.Sprintf("%s %s is not slower than before.", finding.Text, errors.largest().callee.Label)
		assignShortTimeout(f, f.Caller, f.Entity)
	}
}

// bestQuote prefers a related message, unless that lacks the reason that the own message gives.
func bestQuote(own, related string) string {
	givesReason := fact.Specificity(own) == fact.ReasonText && strings.Contains(own, " ")
	if related == "" || givesReason && !strings.Contains(related, own) {
		return own
	}

	return related
}

func idsOf(entities []*identity.Entity) (ids []string) {
	for _, e := range entities {
		ids = append(ids, e.ID())
	}

	return ids
}

// failsEarly reports whether some calls reach their callee and fail, although neither the callee nor the way to it is slower
// than before.
func (c *comparison) failsEarly(f *errorGroup) bool {
	top, calls := f.largest(), c.spansOf(f.rows)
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
func (c *comparison) durationOf(f *errorGroup) float64 {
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
