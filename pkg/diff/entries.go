package diff

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/summary"
)

// maxUnchanged limits the operations or edges that one finding names.
const maxUnchanged = 5

// compareEntries reports the harmed entry operations of each entity, and those that still work.
func (c *comparison) compareEntries() {
	entries := filter(c.requests, func(r *row) bool { return r.Flags&summary.Entry != 0 })

	// A job may report success although its calls fail.
	hasFailingSteps := map[operation]bool{}

	for _, g := range unusualEndings(c.steps) {
		for _, r := range g.current() {
			hasFailingSteps[r.operation()] = hasFailingSteps[r.operation()] || r.Flags&summary.Background != 0
		}
	}

	var working []*group

	for _, all := range groupBy(entries, (*row).edgeKey).all {
		operations := groupBy(all.rows, (*row).step)

		failed := &group{}
		for _, g := range unusualEndings(operations) {
			failed.add(g.rows...)
		}

		failing := groupBy(failed.rows, (*row).step)
		slow := slowdown{group: &group{}}

		for s, g := range operations.all {
			own := measureSlowdown(g, &g.before)
			hasUsualTime := g.before.Count >= minBaselineCount && !g.rows[0].waits()
			isSlow := hasUsualTime && own.harm >= minListedHarm && g.now.Mean() >= slowFactor*g.before.Mean()

			if isSlow {
				slow.add(g.rows...)
				slow.slow += own.slow
				slow.harm += own.harm
			}

			if failing.get(s).now.Count == 0 && !isSlow && c.isSteady(g) && !hasFailingSteps[g.rows[0].operation()] {
				working = append(working, g)
			}
		}

		c.addFailedEntries(failed, totalOf(failed.current(), operations, groupBy(all.rows, (*row).work)))
		c.addSlowEntries(slow)
	}

	c.addUnchanged("Requests that still work", working, func(r *row) string { return r.sender.Label + " " + r.step().title() })
}

// addFailedEntries reports the unusual errors among all requests of their operation or entity.
func (c *comparison) addFailedEntries(failed, all *group) {
	if failed.now.Count == 0 {
		return
	}

	status, frequent := groupBy(failed.rows, func(r *row) string { return r.Status }).largest()
	if status != "" {
		status = fmt.Sprintf(", %.0f with status %s", frequent.now.Count, status)
	}

	finding := &Finding{
		Kind: KindEntry, Entities: all.rows[0].entities(), Onset: failed.onset(), Source: failed.source(),
		Notable: c.isNotable(failed), weight: weightEntry * saturate(failed.now.Count, minNotableCount),
		Figure: Figure{failed.now.Count, all.now.Count}, Baseline: Figure{failed.before.Count, all.before.Count},
	}
	finding.Text = fmt.Sprintf("%.0f of %.0f %s have unusual errors%s.%s",
		failed.now.Count, all.now.Count, describe(failed.current()), status, c.formatBefore(finding.Baseline))

	finding.Row = spanRow(failed, "", " with unusual errors")
	finding.Row.Tone = ToneFailed
	c.setParts(&finding.Row, failed, all)

	c.add(finding)
}

func (c *comparison) addSlowEntries(s slowdown) {
	if s.now.Count == 0 {
		return
	}

	s.usual = &s.before
	text := fmt.Sprintf("%s take %s (mean of %.0f). Before: %s.",
		phrase.Capitalize(describe(s.current())), phrase.Seconds(s.now.Mean()), s.now.Count, phrase.Seconds(s.before.Mean()))

	c.add(&Finding{
		Kind: KindEntry, Text: text, Entities: s.rows[0].entities(), Source: s.source(),
		Notable: s.isNotable(), weight: weightEntry * saturate(s.harm, minNotableCount),
		Figure: Figure{Total: s.now.Count}, Baseline: Figure{Total: s.before.Count},
		Row: spanRow(s.group, "mean time of ", "").withTimes(s.group),
	})
}

// isSteady reports whether g has about its usual rate, duration and share of failures, and mostly succeeds.
func (c *comparison) isSteady(g *group) bool {
	failed := g.where(func(r *row) bool { return r.Outcome >= summary.Rejected })
	expectedFailures := ratio(failed.before.Count, g.before.Count) * g.now.Count

	switch {
	case min(g.now.Count, g.before.Count) < minBaselineCount:
		return false
	case failed.now.Count > expectedFailures+2*math.Sqrt(expectedFailures), failed.now.Count > maxWorkingErrorShare*g.now.Count:
		return false
	case g.now.Mean() > slowFactor*g.before.Mean()+slowMarginSeconds:
		return false
	}

	return usualVariation*g.now.Count >= g.before.Count*c.scale()*c.settledShare()
}

// reportUnchanged lists the dependencies that still work.
func (c *comparison) reportUnchanged() {
	var working []*group

	// The self time of a call to a service does not show whether that service is slow.
	served := groupBy(c.requests, (*row).edgeKey)
	stalled := groupBy(c.stalled, (*row).edgeKey)

	for e, g := range groupBy(filter(c.spans, (*row).isCall), (*row).edgeKey).all {
		if e.callee == nil || stalled.get(e).now.Count > 0 {
			continue
		}

		if c.isSteady(g) && (!e.callee.IsTraced || c.isSteady(served.get(edge{sender: e.callee}))) {
			working = append(working, g)
		}
	}

	c.addUnchanged("Finished calls with their usual errors and times", working, func(r *row) string { return r.sender.Label + " to " + r.callee.Label })
}

// addUnchanged names the groups of harmed entities first, because those rule out causes.
func (c *comparison) addUnchanged(heading string, working []*group, nameOf func(*row) string) {
	if len(working) == 0 {
		return
	}

	involvement := involvementOf(c.findings)
	relevance := func(g *group) float64 { return involvement[g.rows[0].sender] + involvement[g.rows[0].callee] }

	slices.SortStableFunc(working, func(a, b *group) int {
		return cmp.Or(cmp.Compare(relevance(b), relevance(a)), cmp.Compare(b.now.Count, a.now.Count), cmp.Compare(nameOf(a.rows[0]), nameOf(b.rows[0])))
	})

	finding := &Finding{Kind: KindUnchanged, weight: weightUnchanged}

	var names []string

	for _, g := range working {
		finding.Figure.Value += g.now.Count
		finding.Baseline.Value += g.before.Count

		if r := g.rows[0]; r.callee != nil && r.callee != r.sender {
			counted := r.factOf(fact.Working)
			counted.Strength = saturate(g.now.Count, minBaselineCount)
			counted.Text = fmt.Sprintf("%.0f calls from %s to %s have their usual errors and times.", g.now.Count, r.sender.Label, r.callee.Label)
			finding.facts = append(finding.facts, counted)
		}

		if len(names) < maxUnchanged {
			names = append(names, fmt.Sprintf("%s (%.0f)", nameOf(g.rows[0]), g.now.Count))
		}
	}

	if more := len(working) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}

	finding.Text = heading + ": " + strings.Join(names, ", ") + "."
	finding.Row = Row{Signal: heading, Detail: strings.Join(names, ", ")}

	c.add(finding)
}
