package diff

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// exportFailure matches the messages of the OpenTelemetry SDKs about telemetry that they could not send.
var exportFailure = regexp.MustCompile(`(?i)failed to (export|upload) (span|trace|log|metric)|while exporting (span|log|metric)|` +
	`\b(traces|metrics|logs) export: |OTLPExporterError|encountered while exporting`)

// logSource holds what the records of one finding have in common.
type logSource struct {
	sender  *identity.Entity
	outcome summary.Outcome
	status  string
}

func (r *row) logSource() logSource { return logSource{r.sender, r.Outcome, r.Status} }

// isRoutine reports whether neither the severity nor a status code marks the records as a problem.
func (s logSource) isRoutine() bool { return s.outcome == summary.OK && s.status == "" }

// unusualLogs returns the messages that are new or much more frequent than in the baseline.
func (c *comparison) unusualLogs() []*errorGroup {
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

func (c *comparison) reportLogs(found []*errorGroup) {
	for _, f := range found {
		source := f.rows[0].logSource()
		excess := f.now.Count - f.before.Count*c.scale()

		finding := &Finding{
			Kind: KindLog, Entities: c.withMentions([]*identity.Entity{source.sender}, source.sender, f.text),
			Onset: f.onset(), Source: f.recordSource(), Figure: Figure{Value: f.now.Count}, Baseline: Figure{Value: f.before.Count},
			Notable: !source.isRoutine() && c.isNotable(f.group), weight: weightErrorLog,
			quote: f.text, status: source.status, examples: f.examples, Row: c.logRow(f),
		}

		if source.isRoutine() {
			finding.weight = weightRoutineLog
		}

		finding.weight *= saturate(excess, 1)
		finding.Text = fmt.Sprintf("%s logs %s%s.", replicaOf(f.group), phrase.Plural(f.now.Count, source.noun()), f.quotation())

		if c.hasBaseline() {
			finding.Text += c.formatUsual(f.before.Count)
		}

		if overlap(f.examples, c.otherTraces) > 0.5 {
			finding.Text += " Most are in the traces of other routes."
			finding.Notable = false
			finding.weight *= factorOtherRoute
		}

		// An SDK that cannot reach its backend says nothing about the application.
		if exportFailure.MatchString(f.text) {
			finding.Notable = false
			finding.weight *= factorOtherRoute
			finding.Row.Tone = ToneNeutral
		}

		// An access log only repeats the responses of its sender, unless that has no spans.
		if source.outcome != summary.OK || source.status != "" && !source.sender.IsTraced && c.isAffected(source.sender.ID()) {
			finding.facts = []*fact.Fact{{
				Symptom: fact.ErrorLogs, Entity: source.sender.ID(), Strength: max(0, finding.weight/weightErrorLog*saturate(excess, 1)),
				Quote: f.text, Mentions: idsOf(finding.Entities[1:]),
			}}
		}

		c.add(finding)
	}
}

// maxSourceTemplates keeps the search for the records of a finding within the limits of a query and of a URL.
const maxSourceTemplates = 100

// recordSource locates the log records of g, whose rows have the ID of their template as their name.
func (g *group) recordSource() Source {
	named := g.source()
	s := Source{Service: named.Service, Template: named.SpanName, Traces: named.Traces}

	byTemplate := groupBy(g.current(), func(r *row) string { return r.Name })
	templates := slices.DeleteFunc(byTemplate.keys, func(name string) bool { return name == "" || name == summary.Overflow })

	slices.SortStableFunc(templates, func(a, b string) int { return cmp.Compare(byTemplate.get(b).now.Count, byTemplate.get(a).now.Count) })

	if len(templates) > 1 {
		s.Templates = slices.Sorted(slices.Values(templates[:min(len(templates), maxSourceTemplates)]))
	}

	return s
}

func (c *comparison) logRow(f *errorGroup) Row {
	source := f.rows[0].logSource()

	r := Row{
		Entity: replicaName(source.sender, onlyReplica(f.group)), Signal: phrase.Capitalize(source.noun()) + " logs",
		Tone: ToneFailed, plot: plot{counted: f.rows},
	}
	r.setMessage(f.text)
	c.setCounts(&r, f.now.Count, f.before.Count)

	switch {
	case c.marksStart(f.group):
		r.Signal = "New log line"
		r.Tone = ToneChange
	case source.outcome == summary.OK:
		r.Signal = "Log lines"
		r.Tone = ToneNeutral
	}

	return r
}

// marksStart reports whether a new message occurs at the start of the period, and then ends. A routine message may return
// once, as when a setting is changed and restored.
func (c *comparison) marksStart(records *group) bool {
	const maxSlots = 2

	early := c.Period.Start + SignLookback.Milliseconds() + eventtime.Step.Milliseconds()
	hasEnded := records.now.Last <= min(early, c.Period.End-SignLookback.Milliseconds())

	switch {
	case !c.hasBaseline(), records.before.Count > 0, records.now.First > early, records.now.ActiveSlots() > maxSlots:
		return false
	case records.rows[0].logSource().isRoutine():
		return true
	}

	return hasEnded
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
	return replicaLabel(g.rows[0].sender, onlyReplica(g))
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
