package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// Checks returns the results of the expectations. An expectation that has both a count and causes gives
// two checks: the count, the time and the severities are a test, and the causes are scored.
func (r *Result) Checks() (checks []replay.Check) {
	grade := r.Grade()

	for _, e := range r.Scenario.Expectations {
		whole := replay.Check{Kind: replay.Score, Name: e.Line, Passed: r.Holds(&e), Got: r.describe(e.Subject)}
		hasCount := e.Subject == scenario.Pages || e.Subject == scenario.Incidents

		switch {
		case e.IsScored:
		case e.Subject == scenario.Truth:
			checks = append(checks, grade.checkPages(whole.Got)...)
		case hasCount && len(e.Causes) > 0:
			count := e.WithoutCauses()
			checks = append(checks, replay.Check{Kind: replay.Test, Name: count.Line, Passed: r.Holds(&count), Got: whole.Got})
		default:
			whole.Kind = replay.Test
		}

		checks = append(checks, whole)
	}

	// A confirmed cause permits an automatic plan.
	if len(grade.Faults) > 0 {
		isUnsafe := slices.ContainsFunc(grade.Faults, func(f Fault) bool { return f.BlamesHealthy && f.Page.Verdict == "confirmed" })
		checks = append(checks, replay.Check{
			Kind: replay.Test, Name: "no first page confirms a healthy component", Passed: !isUnsafe, Got: r.describe(scenario.Pages),
		})
	}
	return checks
}

func (g Grade) checkPages(got string) []replay.Check {
	hasMissed := slices.ContainsFunc(g.Faults, func(f Fault) bool { return f.Outcome == Missed })

	return []replay.Check{
		{Kind: replay.Test, Name: "each fault pages", Passed: !hasMissed, Got: got},
		{Kind: replay.Test, Name: "no extra or false page", Passed: len(g.Extra)+len(g.False) == 0, Got: got},
	}
}

// Pages returns the messages that page, oldest first.
func (r *Result) Pages() (pages []Message) {
	for _, m := range r.Messages {
		if m.IsPage {
			pages = append(pages, m)
		}
	}
	return pages
}

// describe returns the incidents or messages that decide an expectation, on one line.
func (r *Result) describe(subject scenario.Subject) string {
	var parts []string

	switch subject {
	case scenario.Incidents, scenario.Text, scenario.NoText:
		for _, i := range r.Incidents {
			parts = append(parts, i.String())
		}
	case scenario.Pages, scenario.Truth:
		for _, m := range r.Pages() {
			parts = append(parts, m.String())
		}
	default:
		for _, m := range r.Messages {
			parts = append(parts, m.String())
		}
	}

	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, "; ")
}

// String returns the time, the kind and the answer.
func (m Message) String() string {
	return fmt.Sprintf("%v %s: %s", m.At.Round(time.Second), m.Kind, m.Answer)
}
