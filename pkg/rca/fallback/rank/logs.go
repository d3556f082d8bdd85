package rank

import (
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

var (
	hostWord = regexp.MustCompile(`[\w-]+`)
	// callerMention matches the name of a caller in a log record of its callee.
	callerMention = regexp.MustCompile(`\b((request|call|connection) from|caller|client)[ =:"]+[\w-]+`)
)

// addLoggedEdges infers dependencies of entities outside the call graph from their new error logs. A
// record such as "call to billing failed" is an edge if the named entity also has symptoms.
func addLoggedEdges(g *faulttype.Graph, observations []symptom.Observation) {
	words := map[*faulttype.Node][]string{}
	for _, o := range observations {
		if n := g.Node(o.Entity); o.Kind == symptom.ErrorLogs && o.Strength >= faulttype.PresentStrength && n.Has(o.Kind) && !n.Connected() {
			text := callerMention.ReplaceAllString(strings.ToLower(o.ErrorText), "")
			words[n] = append(words[n], hostWord.FindAllString(text, -1)...)
		}
	}

	for _, callee := range g.Nodes {
		if len(words) == 0 || !callee.Has(symptom.ErrorLogs) && !callee.Has(faulttype.ImpactKinds...) {
			continue
		}

		name := strings.ToLower(callee.Name())
		for _, caller := range g.Nodes {
			if slices.Contains(words[caller], name) {
				g.AddEdge(caller, callee)
			}
		}
	}
}
