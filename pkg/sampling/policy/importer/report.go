package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Status describes how a setting was imported.
type Status string

// Import statuses.
const (
	Translated   Status = "translated"
	Approximated Status = "approximated"
	Skipped      Status = "skipped"
)

// ReportEntry describes how one setting was imported.
type ReportEntry struct {
	// Line is the 1-based line in the input, or 0 if unknown, as for TOML.
	Line int
	// Path locates the setting.
	Path   string
	Status Status
	// Text is an optional explanation.
	Text string
}

// String formats the entry as one line.
func (e ReportEntry) String() string {
	at := e.Path
	if e.Line > 0 {
		at = fmt.Sprintf("%d: %s", e.Line, at)
	}
	if e.Text == "" {
		return fmt.Sprintf("%s: %s", at, e.Status)
	}
	return fmt.Sprintf("%s: %s: %s", at, e.Status, e.Text)
}

// builder accumulates a policy set and its report.
type builder struct {
	set   samplingv1.PolicySet
	lines []ReportEntry
}

func (bu *builder) report(s setting, result Status, format string, args ...any) {
	if s.path == "" {
		s.path = "(top level)"
	}
	bu.lines = append(bu.lines, ReportEntry{s.line(), s.path, result, fmt.Sprintf(format, args...)})
}

// finish removes invalid policies and unused budgets, reports unread settings and sorts the report.
func (bu *builder) finish(root setting) (*samplingv1.PolicySet, []ReportEntry) {
	bu.set.Policies = slices.DeleteFunc(bu.set.GetPolicies(), func(p *samplingv1.Policy) bool {
		alone := &samplingv1.PolicySet{Policies: []*samplingv1.Policy{p}}
		for _, b := range bu.set.GetBudgets() {
			if b.GetName() == p.GetBudget() {
				alone.Budgets = append(alone.Budgets, b)
			}
		}
		errs := policy.Validate(alone)
		for _, f := range errs {
			bu.lines = append(bu.lines, ReportEntry{0, p.GetName(), Skipped, f.Path + ": " + f.Text})
		}
		return len(errs) > 0
	})
	bu.set.Budgets = slices.DeleteFunc(bu.set.GetBudgets(), func(b *samplingv1.Budget) bool {
		return !slices.ContainsFunc(bu.set.GetPolicies(), func(p *samplingv1.Policy) bool { return p.GetBudget() == b.GetName() })
	})
	root.unread(func(s setting) { bu.report(s, Skipped, "no equivalent policy setting") })
	slices.SortStableFunc(bu.lines, func(a, b ReportEntry) int { return a.Line - b.Line })
	return &bu.set, bu.lines
}

// name returns a valid, unique policy or budget name.
func (bu *builder) name(parts ...string) string {
	text := strings.ToLower(strings.Join(parts, "/"))
	name := strings.Join(strings.FieldsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("_./", r)
	}), "-")
	if name == "" {
		name = "policy"
	}
	name = name[:min(len(name), 60)]
	taken := func(name string) bool {
		return slices.ContainsFunc(bu.set.GetPolicies(), func(p *samplingv1.Policy) bool { return p.GetName() == name }) ||
			slices.ContainsFunc(bu.set.GetBudgets(), func(b *samplingv1.Budget) bool { return b.GetName() == name })
	}
	for base, n := name, 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
