package diff

import (
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// logSource holds what the records of one fact have in common.
type logSource struct {
	sender  *identity.Entity
	outcome summary.Outcome
	status  string
}

func (r *row) logSource() logSource { return logSource{r.sender, r.Outcome, r.Status} }

// isRoutine reports whether neither the severity nor a status code marks the records as a problem.
func (s logSource) isRoutine() bool { return s.outcome == summary.OK && s.status == "" }

// unusualLogs returns the messages that are new or much more frequent than in the baseline.
func (c *comparison) unusualLogs() []*finding {
	var found []*group

	for source, records := range groupBy(c.logs, (*row).logSource).all {
		if source.isRoutine() && !c.hasBaseline() {
			continue
		}

		for _, g := range groupBy(records.rows, minedTemplates(records.rows)).all {
			switch {
			case isUnusual(g.now.Count, g.before.Count*c.scale()) && (source.outcome == summary.OK || g.before.Count == 0):
				found = append(found, g)
			case source.outcome != summary.OK:
				found = append(found, c.unusualMessages(g)...)
			}
		}
	}

	return mergeSimilar(found, (*row).logSource)
}

// minedTemplates returns a function that gives the mined template of a row. The ID of a mined template changes when
// it is merged, so the IDs that share a message count as one.
func minedTemplates(rows []*row) func(*row) string {
	mergedInto := map[string]string{}
	resolve := func(r *row) string {
		name := r.Name
		for mergedInto[name] != "" {
			name = mergedInto[name]
		}
		return name
	}

	firstWith := map[string]*row{}

	for _, r := range rows {
		switch first := firstWith[r.Template]; {
		case r.Template == summary.Overflow:
		case first == nil:
			firstWith[r.Template] = r
		case resolve(first) != resolve(r):
			mergedInto[resolve(r)] = resolve(first)
		}
	}

	return resolve
}

// unusualMessages finds the new errors within a known template, such as "request failed: <*>".
func (c *comparison) unusualMessages(records *group) (found []*group) {
	for e, g := range groupBy(records.rows, (*row).ending).all {
		if g.now.Count > 0 && isUnusual(g.now.Count, records.usualCount(e)*c.scale()) {
			found = append(found, g)
		}
	}

	return found
}

func (c *comparison) reportLogs(found []*finding) {
	for _, f := range found {
		source := f.rows[0].logSource()
		excess := f.now.Count - f.before.Count*c.scale()

		fact := &Fact{
			Kind: KindLog, Entities: c.withMentions([]*identity.Entity{source.sender}, source.sender, f.text),
			Onset: f.onset(), Source: f.source(), Figure: Figure{Value: f.now.Count}, Baseline: Figure{Value: f.before.Count},
			Notable: !source.isRoutine() && c.isNotable(f.group), weight: weightErrorLog,
			quote: f.text, status: source.status, examples: f.examples,
		}
		fact.Source.Template = fact.Source.SpanName
		fact.Source.SpanName = ""

		if source.isRoutine() {
			fact.weight = weightRoutineLog
		}

		fact.weight *= saturate(excess, 1)
		fact.Text = fmt.Sprintf("%s logs %s%s.", replicaOf(f.group), plural(f.now.Count, source.noun()), f.quotation())

		if c.hasBaseline() {
			fact.Text += c.formatUsual(f.before.Count)
		}

		if overlap(f.examples, c.otherTraces) > 0.5 {
			fact.Text += " Most are in the traces of other routes."
			fact.Notable = false
			fact.weight *= factorOtherRoute
		}

		// An access log only repeats the responses of its sender.
		if source.outcome != summary.OK {
			fact.Symptoms = []Symptom{{
				Name: ErrorLogs, Entity: source.sender, Strength: fact.weight / weightErrorLog * saturate(excess, 1),
				Quote: f.text, Status: source.status, Mentions: fact.Entities[1:],
			}}
		}

		c.add(fact)
	}
}

func (s logSource) noun() string {
	switch s.outcome {
	case summary.Failed:
		return "error"
	case summary.Warning:
		return "warning"
	default:
		return "line"
	}
}

// replicaOf returns the sender of g, with its replica if only one of several has rows in the period.
func replicaOf(g *group) string {
	replicas := groupBy(g.current(), func(r *row) string { return r.Replica }).keys
	if len(replicas) != 1 {
		return g.rows[0].sender.Label
	}

	return replicaLabel(g.rows[0].sender, replicas[0])
}

func replicaLabel(e *identity.Entity, replica string) string {
	if len(e.Replicas) < 2 || replica == "" {
		return e.Label
	}

	return e.Label + " (replica " + replica + ")"
}

// formatUsual describes a count of the baseline, which has another length than the period.
func (c *comparison) formatUsual(before float64) string {
	if before == 0 {
		return " Before: none."
	}

	usual := before * c.scale()
	if usual < 0.5 {
		return " Before: less than 1 in the same time."
	}

	return fmt.Sprintf(" Before: %.0f in the same time.", math.Round(usual))
}
