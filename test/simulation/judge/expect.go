package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/test/simulation/scenario"
)

// Holds reports whether the result meets an expectation.
func (r *Result) Holds(e *scenario.Expectation) bool {
	switch e.Subject {
	case scenario.Pages:
		return r.hasPages(e)
	case scenario.Incidents:
		var answers []Answer
		for _, i := range r.Incidents {
			answers = append(answers, i.Answer)
		}
		return len(answers) == e.Count && canAssign(e.Causes, answers)
	case scenario.Never:
		return !r.hasAny(e.Causes)
	case scenario.Resolved:
		return r.isResolved(e.Within)
	case scenario.Open:
		return len(r.Incidents) > 0 && !slices.ContainsFunc(r.Incidents, isClosed) && !slices.ContainsFunc(r.Messages, isResolution)
	case scenario.Text, scenario.NoText:
		isFound := slices.ContainsFunc(r.Incidents, func(i Incident) bool { return e.Pattern.MatchString(i.JSON) })
		return isFound == (e.Subject == scenario.Text)
	}
	return r.Grade().IsPerfect()
}

func isClosed(i Incident) bool    { return !i.IsOpen }
func isResolution(m Message) bool { return m.Kind == "resolved" }

// period returns the first and the last time at which a change begins or ends, or zeros.
func (r *Result) period() (start, end time.Duration) {
	for i, c := range r.Scenario.Changes {
		if i == 0 || c.At < start {
			start = c.At
		}

		end = max(end, c.At)
		if c.For > 0 {
			end = max(end, c.End(r.Scenario.Duration))
		}
	}
	return start, end
}

func (r *Result) hasPages(e *scenario.Expectation) bool {
	start, _ := r.period()

	var answers []Answer

	for _, m := range r.Pages() {
		isInTime := start-r.tolerance() <= m.At && m.At <= start+e.Within
		if len(answers) == 0 && e.Within > 0 && !isInTime {
			return false
		}

		answers = append(answers, m.Answer)
	}
	return len(answers) == e.Count && canAssign(e.Causes, answers)
}

// hasAny reports whether a message or an incident has one of the causes.
func (r *Result) hasAny(causes []scenario.Cause) bool {
	for _, c := range causes {
		inMessage := slices.ContainsFunc(r.Messages, func(m Message) bool { return m.matches(c) })
		if inMessage || slices.ContainsFunc(r.Incidents, func(i Incident) bool { return i.matches(c) }) {
			return true
		}
	}
	return false
}

// isResolved reports whether there are incidents, and all have resolved. With a limit, the last must have done so
// within that time after the last change has begun or ended.
func (r *Result) isResolved(limit time.Duration) bool {
	if len(r.Incidents) == 0 || slices.ContainsFunc(r.Incidents, func(i Incident) bool { return i.IsOpen }) {
		return false
	}

	_, end := r.period()

	for _, m := range slices.Backward(r.Messages) {
		if isResolution(m) && limit > 0 {
			return end <= m.At && m.At <= end+limit
		}
	}
	return true
}

// canAssign reports whether each cause matches another answer.
func canAssign(causes []scenario.Cause, answers []Answer) bool {
	if len(causes) == 0 {
		return true
	}

	for i, a := range answers {
		if a.matches(causes[0]) && canAssign(causes[1:], slices.Delete(slices.Clone(answers), i, i+1)) {
			return true
		}
	}
	return false
}

func (a Answer) matches(c scenario.Cause) bool {
	for _, alternatives := range c.Properties {
		hasOne := slices.Contains(alternatives, a.FaultType) || slices.Contains(alternatives, a.Verdict) || slices.Contains(alternatives, a.Severity)
		if !hasOne {
			return false
		}
	}
	return c.Component == scenario.AnyComponent || c.Component == a.Component
}

// String returns the answer in the form of a cause, followed by its title.
func (a Answer) String() string {
	return fmt.Sprintf("%s %s %s %s (%s)", a.Component, a.FaultType, a.Verdict, a.Severity, a.Title)
}

// String returns the truth, the messages and the incidents as comments of a scenario.
func (r *Result) String() string {
	var b strings.Builder

	for _, h := range r.Harms {
		fmt.Fprintf(&b, "# harm      %s: of %d requests, %d failed, %d were slow, %d were degraded\n", h.Change, h.Requests, h.Failed, h.Slow, h.Degraded)
	}

	for _, m := range r.Messages {
		kind := m.Kind
		if m.IsPage {
			kind = "PAGE"
		}

		fmt.Fprintf(&b, "# %-9v %s: %s\n", m.At.Round(time.Second), kind, m.Answer)
	}

	for _, i := range r.Incidents {
		fmt.Fprintf(&b, "# incident  %s\n", i.Answer)
	}

	g := r.Grade()
	for _, f := range g.Faults {
		fmt.Fprintf(&b, "# outcome   %s: %s\n", f.Change, f.Outcome)
	}

	fmt.Fprintf(&b, "# other     %d extra and %d false pages\n", len(g.Extra), len(g.False))
	return b.String()
}
