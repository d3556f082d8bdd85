package diff

import (
	"fmt"
	"math"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// compareStalls reports the spans that stalled in the period but ended after it. They are known only in hindsight.
func (c *comparison) compareStalls() {
	for _, g := range groupBy(c.stalled, func(r *row) step { return step{edge: r.edge, role: r.Role} }).all {
		if !isUnusual(g.now.Count, g.before.Count*c.scale()) {
			continue
		}

		spans := c.spansOf(g.current())
		if ended := countAbove(&spans.now, summary.StallTime.Seconds()); 2*ended >= g.now.Count {
			continue
		}

		text := fmt.Sprintf("%s stall in the period, and take %s in the end (mean of %.0f).",
			phrase.Capitalize(describe(g.current())), phrase.Seconds(g.now.Mean()), g.now.Count)
		if spans.before.Count > 0 {
			text += " Before: " + phrase.Seconds(spans.before.Mean()) + "."
		}

		concentration := c.concentration(g.current(), append(g.current(), spans.current()...), countOf)

		counted := timeFact(g.largest())
		counted.Harm = g.now.Count
		counted.Strength = saturate(g.now.Count, 1)
		locate(counted, g.current(), fact.Step{Calls: g.now.Count, Harmed: g.now.Count, Seconds: g.now.Mean(), UsualSeconds: spans.before.Mean()}, concentration)

		stalled := spanRow(g, "stalled ", "")
		stalled.Detail = phrase.Join(", ", stalled.Detail, "for "+phrase.Seconds(g.now.Mean()), concentration.detail)
		stalled.Tone = ToneSlow
		stalled.plot.counted = g.rows
		c.setCounts(&stalled, g.now.Count, g.before.Count)

		c.add(&Finding{
			Kind: KindUnfinished, Text: text + concentration.sentence, facts: []*fact.Fact{counted}, Row: stalled,
			Notable: c.hasBaseline(), Entities: g.rows[0].entities(), Onset: g.onset() - summary.StallTime.Milliseconds(), Source: g.source(),
			Figure: Figure{Value: g.now.Count}, Baseline: Figure{Value: g.before.Count}, harm: g.now.Count, weight: 1,
		})
	}
}

// compareUnfinished reports the last spans of the requests that have not ended.
func (c *comparison) compareUnfinished() {
	bySender := func(r *row) *identity.Entity { return r.sender }
	isReported := map[*identity.Entity]bool{}

	for sender, g := range groupBy(c.unfinished, bySender).all {
		isReported[sender] = c.reportUnfinished(g, g.now.Count, g.before.Count)
	}

	// A request is no longer unfinished once its span has arrived, even if it ended long after the period.
	requests := groupBy(c.requests, bySender)

	for sender, g := range groupBy(c.hanging, bySender).all {
		ended := countAbove(&requests.get(sender).now, summary.HangTime.Seconds())

		if !isReported[sender] {
			c.reportUnfinished(g, math.Round(g.now.Count-ended), g.before.Count)
		}
	}
}

// reportUnfinished adds a finding for the open requests of one sender if they are unusual, and reports whether it did. g has their last spans.
func (c *comparison) reportUnfinished(g *group, open, before float64) bool {
	if open < 2 || !isUnusual(open, before*c.scale()) {
		return false
	}

	last, stopped := groupBy(g.current(), (*row).step).largest()

	// The rows of the measure Hanging have no role.
	if last.role == summary.Internal && stopped.largest().Measure == summary.Hanging && last.callee != nil {
		last.role = summary.Call
	}

	text := fmt.Sprintf("%.0f requests to %s have begun, but not ended.%s In %.0f, the last finished spans are %s.",
		open, replicaOf(g), c.formatUsual(before), min(open, stopped.now.Count), last.description(stopped.rows))

	entities := []*identity.Entity{last.sender}
	if last.callee != nil && last.callee != last.sender {
		entities = append(entities, last.callee)
	}

	unfinished := Row{Entity: replicaName(last.sender, onlyReplica(g)), Signal: "Unfinished requests", Tone: ToneSlow, plot: plot{counted: g.rows}}
	c.setCounts(&unfinished, open, before)

	c.add(&Finding{
		Kind: KindUnfinished, Text: text, Row: unfinished, Notable: open >= minNotableCount, Entities: entities, Onset: g.onset(), Source: stopped.source(),
		facts:  []*fact.Fact{{Symptom: fact.Unfinished, Entity: last.sender.ID(), Harm: open, Strength: saturate(open, 1)}},
		Figure: Figure{Value: open}, Baseline: Figure{Value: before}, harm: open, weight: 1,
	})

	return true
}

// compareMessages reports the messages that their usual consumer does not handle in time.
func (c *comparison) compareMessages() {
	sent := filter(c.spans, func(r *row) bool { return r.Role == summary.Send && r.Outcome == summary.OK })

	for s, all := range groupBy(sent, (*row).step).all {
		consumed := all.where(func(r *row) bool { return r.Callee.Service != "" })
		waiting := all.where(func(r *row) bool { return r.Callee.Service == "" })
		if consumed.before.Count < minBaselineCount || waiting.now.First > c.Settled {
			continue
		}

		// The consumers of the latest messages may not have sent their spans yet.
		usual := ratio(waiting.before.Count, all.before.Count)
		excess := waiting.now.Count - (usual+1-c.settledShare())*all.now.Count
		if excess < 2 || !isUnusual(excess, usual*all.now.Count) {
			continue
		}

		consumer := c.table.Sender(consumed.largest().Callee.Service, "")
		finding := &Finding{
			Kind: KindUnfinished, Notable: excess >= minNotableCount, Entities: edge{s.sender, consumer}.entities(),
			facts: []*fact.Fact{{Symptom: fact.Lag, Entity: consumer.ID(), Harm: excess, Strength: saturate(excess, 1)}},
			Onset: waiting.onset(), Source: waiting.source(), harm: excess, weight: 1,
			Figure: Figure{waiting.now.Count, all.now.Count}, Baseline: Figure{waiting.before.Count, all.before.Count},
		}
		finding.Text = fmt.Sprintf("%.0f of %.0f %s are not handled by %s within %v.%s",
			waiting.now.Count, all.now.Count, s.description(all.rows), consumer.Label, summary.StallTime, c.formatBefore(finding.Baseline))

		finding.Row = Row{Entity: consumer.Label, Signal: "Waiting messages from " + s.sender.Label, Detail: s.title(), Tone: ToneSlow}
		c.setParts(&finding.Row, waiting, all)

		c.add(finding)
	}
}
