package diff

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
)

// slowdown compares the durations of some spans with their usual durations.
type slowdown struct {
	*group
	usual *summary.Counts
	// slow is the number of spans above limit, in seconds.
	limit, slow float64
	harm        float64
}

func measureSlowdown(g *group, usual *summary.Counts) slowdown {
	s := slowdown{group: g, usual: usual, limit: slowFactor*usual.Quantile(0.9) + slowMarginSeconds}
	s.slow = countAbove(&g.now, s.limit)
	s.harm = max(0, s.harmOf(&g.now)-usualVariation*s.harmOf(usual)*ratio(g.now.Count, usual.Count))

	return s
}

// harmOf converts the added time of the slow spans to requests.
func (s slowdown) harmOf(counts *summary.Counts) (harm float64) {
	for seconds, count := range counts.Buckets {
		if seconds > s.limit {
			harm += count * min(1, max(0, seconds-s.usual.Mean())/harmfulSeconds)
		}
	}

	return harm
}

func countAbove(counts *summary.Counts, limit float64) (total float64) {
	for seconds, count := range counts.Buckets {
		if seconds > limit {
			total += count
		}
	}

	return total
}

// onset returns the start of the first window in which the spans of a row were slow, and at least half as slow as
// the whole period. It returns 0 if there is no such window.
func (s slowdown) onset() int64 {
	var first int64

	for _, r := range s.current() {
		for _, p := range r.Peaks {
			if p.Seconds > max(s.limit, s.now.Mean()/2) {
				first = min(cmp.Or(first, p.Window), p.Window)
			}
		}
	}

	return max(0, first-eventtime.Step.Milliseconds())
}

// isNotable excludes the pauses of a busy machine, which delay a few spans of many steps.
func (s slowdown) isNotable() bool {
	isTypical := 2*s.slow >= s.now.Count && s.now.ActiveSlots() >= minNotableSlots
	isLong := countAbove(&s.now, max(s.limit, harmfulSeconds)) >= minNotableCount

	return s.harm >= minNotableCount && s.now.Mean() >= minSlowdown*s.usual.Mean() && (isTypical || isLong)
}

// compareTimes reports added self time. The time of failed spans is a part of their own findings.
func (c *comparison) compareTimes() {
	// The self time of a call includes the work of its callee unless that has a span.
	type site struct {
		edge
		role       summary.Role
		isAnswered bool
	}

	timed := filter(c.spans, func(r *row) bool { return r.Outcome != summary.Failed && !r.waits() })
	served := groupBy(c.requests, (*row).edgeKey)

	for at, all := range groupBy(timed, func(r *row) site { return site{r.edge, r.Role, r.Callee.Service != "" && r.Role != summary.Send} }).all {
		usual := &all.before
		if usual.Count < minBaselineCount {
			usual = &served.get(edge{sender: cmp.Or(at.callee, at.sender)}).before
		}

		if all.now.Count > 0 && usual.Count >= minBaselineCount {
			c.compareSteps(all, usual)
		}
	}
}

// compareSteps reports one finding if most spans of an edge are slow, and otherwise its slowest steps. usual applies to
// the steps that the baseline lacks.
func (c *comparison) compareSteps(all *group, usual *summary.Counts) {
	var slowdowns []slowdown

	whole := measureSlowdown(all, usual)
	whole.slow = 0
	whole.harm = 0

	for _, g := range groupBy(all.rows, (*row).step).all {
		reference := &g.before
		if reference.Count < minBaselineCount && reference.Mean() < usual.Mean() {
			reference = usual
		}

		if s := measureSlowdown(g, reference); s.harm > 0 {
			whole.slow += s.slow
			whole.harm += s.harm
			slowdowns = append(slowdowns, s)
		}
	}

	if whole.harm < minListedHarm {
		return
	}

	slices.SortStableFunc(slowdowns, func(a, b slowdown) int { return cmp.Compare(b.harm, a.harm) })

	if isGeneral := len(slowdowns) > 1 && 2*whole.slow >= all.now.Count && slowdowns[0].harm < dominantShare*whole.harm; isGeneral {
		finding := c.timeFinding(whole, all.rows[0].step().subject(all.rows))
		finding.Text += fmt.Sprintf(" %d of %d operations are slower.", len(slowdowns), len(groupBy(all.current(), (*row).step).keys))
		c.add(finding)

		return
	}

	for i, s := range slowdowns {
		if s.harm < minListedHarm {
			break
		}

		finding := c.timeFinding(s, s.rows[0].step().description(s.rows))
		if i == 0 {
			finding.harm = whole.harm
			finding.Text += formatControl(all, slowdowns)
		}

		c.add(finding)
	}
}

// formatControl describes the steps of an edge that are not listed as slow.
func formatControl(all *group, slowdowns []slowdown) string {
	isListed := map[step]bool{}
	for _, s := range slowdowns {
		isListed[s.rows[0].step()] = s.harm >= minListedHarm
	}

	others := all.where(func(r *row) bool { return !isListed[r.step()] })
	if min(others.now.Count, others.before.Count) < minBaselineCount || !all.rows[0].isCall() {
		return ""
	}

	return fmt.Sprintf(" %.0f other calls take %s (before: %s).", others.now.Count, phrase.Seconds(others.now.Mean()), phrase.Seconds(others.before.Mean()))
}

func (c *comparison) timeFinding(s slowdown, subject string) *Finding {
	top := s.largest()
	slowCount := func(r *row) float64 { return countAbove(&r.Counts, s.limit) }

	var part string

	measure := "mean time of "

	switch {
	case top.Callee.Service != "" && top.Role != summary.Send:
		part = " outside the spans of " + top.callee.Label
		measure = "network and queue time of "
	case top.callee != nil && top.callee.IsTraced && top.Role == summary.Call:
		part = " without a span of " + top.callee.Label
	case top.Role == summary.Request, top.Role == summary.Internal:
		part = " outside their child spans"
		measure = "self time of "
	}

	text := fmt.Sprintf("%s take %s%s (mean of %.0f).", phrase.Capitalize(subject), phrase.Seconds(s.now.Mean()), part, s.now.Count)
	if s.before.Count > 0 {
		text += " Before: " + phrase.Seconds(s.before.Mean()) + "."
	} else {
		text += c.formatBefore(Figure{})
	}

	// A mean hides that a few spans are far slower.
	if slow := countAbove(&s.now, s.limit); slow >= 2 && 4*slow < s.now.Count {
		text += fmt.Sprintf(" The slowest %.0f take about %s.", slow, phrase.Seconds(s.now.Quantile(1-slow/s.now.Count/2)))
	}

	concentration := c.concentration(s.current(), c.spansOf(s.rows).current(), slowCount)

	finding := &Finding{
		Kind: KindTime, Text: text + concentration.sentence,
		Notable: s.isNotable(), Entities: top.entities(), Onset: s.onset(), Source: s.source(),
		Figure: Figure{s.now.Mean(), s.now.Count}, Baseline: Figure{s.before.Mean(), s.before.Count}, harm: s.harm, weight: 1,
	}

	// The time of the failed spans is a part of their own finding.
	if slices.ContainsFunc(c.spansOf(s.rows).current(), func(r *row) bool { return r.Outcome == summary.Failed }) {
		measure += "successful "
	}

	finding.Row = spanRow(s.group, measure, "").withTimes(s.group)
	finding.Row.Detail = phrase.Join(", ", finding.Row.Detail, concentration.detail)

	counted := timeFact(top)
	counted.Harm = s.harm
	counted.Strength = strengthOf(finding)

	figures := fact.Step{Calls: s.now.Count, Harmed: s.slow, Seconds: s.now.Mean(), UsualSeconds: s.before.Mean()}
	locate(counted, filter(s.current(), func(r *row) bool { return 2*slowCount(r) >= r.Count }), figures, concentration)

	finding.facts = []*fact.Fact{counted}

	return finding
}
