package rank

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minLogGrowth is the factor by which the rate of a known log template must rise to be a symptom.
const minLogGrowth = 4

// matchTexts adds the symptoms that the knowledge base defines by the text of errors, log records
// and events.
func (a *analysis) matchTexts(observations []symptom.Observation) {
	for _, o := range observations {
		if o.Strength >= presentStrength && o.ErrorText != "" {
			a.matchText(o)
		}
	}

	for _, c := range a.snapshot.Changes {
		if c.Reason != "" && a.window.Fault.Overlaps(evidence.Range{Start: c.Time, End: c.Time.Add(changeDelay)}) {
			a.matchText(symptom.Observation{Entity: c.Entity, Onset: c.Time, ErrorText: strings.TrimSpace(c.Reason + " " + c.Description)})
		}
	}
	a.matchTemplates()
}

func (a *analysis) matchTemplates() {
	templates := map[[2]string]*evidence.Template{}
	for i, t := range a.snapshot.Templates {
		templates[[2]string{t.Entity, t.ID}] = &a.snapshot.Templates[i]
	}

	for i := range a.snapshot.Series {
		s := &a.snapshot.Series[i]
		t := templates[[2]string{s.Entity, s.Name}]
		if s.Signal == evidence.LogRecords && t != nil && density(s, a.window.Fault) > minLogGrowth*density(s, a.window.Baseline...) {
			a.matchText(symptom.Observation{Entity: t.Entity, Template: t, ErrorText: cmp.Or(t.Example, t.Text)})
		}
	}
}

// density returns the sum of the values in the ranges per second since the start of the series.
func density(s *evidence.Series, ranges ...evidence.Range) float64 {
	var sum, seconds float64
	for _, r := range ranges {
		from, to := s.Bounds(r)
		for _, v := range s.Values[from:to] {
			sum += v
		}
		if to > 0 {
			seconds += r.End.Sub(max(r.Start, s.Times[0])).Seconds()
		}
	}
	return sum / max(seconds, 1)
}

// matchText adds every symptom whose pattern matches source.ErrorText.
func (a *analysis) matchText(source symptom.Observation) {
	n := a.byID[source.Entity]
	for _, definition := range a.Knowledge.Symptoms {
		if n == nil || definition.Text == nil || definition.Severity != "" || !definition.Text.MatchString(source.ErrorText) {
			continue
		}

		o := derived(n, definition.Name, "%s reports %s.", n.name(), definition.Description)
		o.ErrorText = source.ErrorText
		o.Template = source.Template
		o.TraceIDs = source.TraceIDs
		o.Onset = source.Onset
		a.addFinding(n, o)
	}
}

var (
	hostWord = regexp.MustCompile(`[\w-]+`)
	// callerMention matches the name of a caller in a log record of its callee.
	callerMention = regexp.MustCompile(`\b((request|call|connection) from|caller|client)[ =:"]+[\w-]+`)
)

// addLoggedEdges infers dependencies of entities outside the call graph from their new error logs. A
// record such as "call to billing failed" is an edge if the named entity also has symptoms.
func (a *analysis) addLoggedEdges(observations []symptom.Observation) {
	words := map[*node][]string{}
	for _, o := range observations {
		if n := a.byID[o.Entity]; o.Kind == symptom.ErrorLogs && o.Strength >= presentStrength && n.has(o.Kind) && !n.connected() {
			text := callerMention.ReplaceAllString(strings.ToLower(o.ErrorText), "")
			words[n] = append(words[n], hostWord.FindAllString(text, -1)...)
		}
	}

	for _, callee := range a.nodes {
		if len(words) == 0 || !callee.has(symptom.ErrorLogs) && !callee.has(impactKinds...) {
			continue
		}

		name := strings.ToLower(callee.name())
		for _, caller := range a.nodes {
			if slices.Contains(words[caller], name) {
				a.addEdge(caller, callee)
			}
		}
	}
}
