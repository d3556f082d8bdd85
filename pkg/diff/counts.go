package diff

import (
	"fmt"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/summary"
)

// compareCounts reports the requests and calls that stop, multiply or change their address.
func (c *comparison) compareCounts() {
	calls := filter(c.spans, (*row).isCall)

	hasChanged := map[edge]bool{}

	for e, all := range groupBy(c.requests, (*row).edgeKey).all {
		if c.compareRate(step{edge: e, role: summary.Request}, all, weightCount) {
			hasChanged[e] = true
			continue
		}

		for s, g := range groupBy(all.rows, (*row).namedStep).all {
			c.compareRate(s, g, weightCount)
		}
	}

	for e, all := range groupBy(calls, (*row).edgeKey).all {
		// The calls of an entity follow its requests.
		followsRequests := hasChanged[edge{sender: e.sender}] || hasChanged[edge{sender: e.callee}]
		if !followsRequests && !c.compareRate(step{edge: e, role: all.rows[0].Role}, all, weightCount) {
			for s, g := range groupBy(all.rows, (*row).step).all {
				c.compareRate(s, g, weightRepeated)
			}
		}
	}

	c.compareCallsPerRequest(calls)
	c.compareAddresses(calls)
}

// compareRate adds a finding if steady work has nearly stopped or has multiplied, and reports whether it did.
func (c *comparison) compareRate(s step, g *group, weight float64) bool {
	expected := g.before.Count * c.scale()

	// Spans come in bursts, so each slot with spans counts as one event.
	expectedEvents := min(expected, float64(g.before.ActiveSlots())*c.scale()*usualVariation) * c.settledShare()
	share := ratio(g.now.Count, expected*c.settledShare())

	var strength float64

	switch {
	case g.before.ActiveSlots() < minBaselineCount:
		return false
	case share*countFactor < 1:
		strength = -surprise(share*expectedEvents, expectedEvents)
	case g.now.Count > countFactor*expected && g.now.ActiveSlots() >= minNotableSlots:
		strength = surprise(g.now.Count/expected*expectedEvents, usualVariation*expectedEvents)
	}

	if strength < minSurprise {
		return false
	}

	subject := phrase.Capitalize(s.description(g.rows))

	finding := &Finding{
		Kind: KindCount, Text: fmt.Sprintf("%s rise to %.0f.%s", subject, g.now.Count, c.formatUsual(g.before.Count)),
		Notable: weight >= weightCount && strength >= 1.5*minSurprise, Entities: s.entities(), Source: g.source(),
		Figure: Figure{Value: g.now.Count}, Baseline: Figure{Value: g.before.Count}, weight: weight * saturate(strength, minSurprise),
	}

	counted := s.factOf(fact.TrafficUp)
	counted.Strength = finding.weight / weightCount

	if s.name != "" {
		counted.Step = stepOf(g.largest(), fact.Step{Calls: g.now.Count})
	}

	if share < 1 {
		counted.Symptom = fact.TrafficDown
		finding.Text = fmt.Sprintf("%s fall to %.0f.%s", subject, g.now.Count, c.formatUsual(g.before.Count))
	}
	if g.now.Count == 0 {
		finding.Text = fmt.Sprintf("%s have stopped.%s", subject, c.formatUsual(g.before.Count))
	}

	finding.Row = spanRow(g, "", "")
	finding.Row.plot.counted = g.rows
	c.setCounts(&finding.Row, g.now.Count, g.before.Count)

	// The remaining spans may all have one step.
	if s.name == "" {
		finding.Row.Detail = ""
		finding.Row.Quote = ""
	}

	finding.facts = []*fact.Fact{counted}
	c.add(finding)

	return true
}

func (c *comparison) compareCallsPerRequest(calls []*row) {
	requests := groupBy(c.requests, (*row).operation)

	for op, ofOperation := range groupBy(calls, (*row).operation).all {
		served := requests.get(op)
		if min(served.now.Count, served.before.Count) < minBaselineCount {
			continue
		}

		for e, g := range groupBy(ofOperation.rows, (*row).edgeKey).all {
			now, before := g.now.Count/served.now.Count, g.before.Count/served.before.Count
			if now < countFactor*before || now < before+2 {
				continue
			}

			finding := &Finding{
				Kind: KindCount,
				Text: fmt.Sprintf("Each request %s makes %s %s. Before: %s.",
					step{name: op.name}.title(), phrase.Number(now), describe(g.current()), phrase.Number(before)),
				Notable: g.now.ActiveSlots() >= minNotableSlots && served.now.Count >= 2*minBaselineCount, Entities: e.entities(), Source: g.source(),
				Figure: Figure{g.now.Count, served.now.Count}, Baseline: Figure{g.before.Count, served.before.Count},
				harm: max(minListedHarm, (now-before)*served.now.Count*g.now.Mean()/harmfulSeconds), weight: 1,
			}
			finding.facts = []*fact.Fact{{Symptom: fact.MoreCalls, Entity: e.sender.ID(), Harm: finding.harm, Strength: strengthOf(finding)}}
			finding.Row = Row{
				Entity: e.sender.Label, Signal: "Calls per request", Detail: step{name: op.name}.title(),
				Before: phrase.Number(before), Now: phrase.Number(now), Tone: ToneSlow, plot: plot{counted: g.rows},
			}

			if e.callee != nil {
				finding.Row.Signal = "Calls to " + e.callee.Label + " per request"
			}

			c.add(finding)
		}
	}
}

// compareAddresses reports the calls that mostly go to an address that their sender did not use before.
func (c *comparison) compareAddresses(calls []*row) {
	addressed := filter(calls, func(r *row) bool { return r.Peer.Address != "" })
	byAddress := func(r *row) operation { return operation{r.sender, r.Peer.Address} }
	addresses := groupBy(addressed, byAddress)

	// The callee is omitted, because another address may be another entity.
	work := func(r *row) step { return step{edge{sender: r.sender}, r.Role, r.Name, r.Detail} }
	byWork := groupBy(addressed, work)

	for address, moved := range addresses.all {
		if moved.before.Count > 0 || moved.now.Count < minNotableCount {
			continue
		}

		top := moved.largest()

		earlier := byWork.get(work(top)).where(func(r *row) bool { return r.inBaseline })
		if earlier.before.Count < minBaselineCount {
			continue
		}

		var old []string
		for a := range groupBy(earlier.rows, byAddress).all {
			old = append(old, a.name)
		}

		const maxListed = 3
		if len(old) > maxListed { // such addresses change all the time
			continue
		}

		c.add(&Finding{
			Kind: KindCount, Notable: true, Entities: top.entities(), Onset: moved.onset(), Source: moved.source(),
			Text:   fmt.Sprintf("%.0f %s go to the new address %s. Before: %s.", moved.now.Count, describe(moved.rows), address.name, strings.Join(old, ", ")),
			Figure: Figure{Value: moved.now.Count}, weight: weightChange,
			facts: []*fact.Fact{{Symptom: fact.NewAddress, Entity: top.sender.ID(), Strength: saturate(moved.now.Count, 1)}},
			Row: Row{
				Entity: top.sender.Label, Signal: "Address of " + top.noun(), Before: strings.Join(old, ", "), Now: address.name,
				Tone: ToneChange, plot: plot{counted: moved.rows},
			},
		})
	}
}
