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
func (l ReportEntry) String() string {
	at := l.Path
	if l.Line > 0 {
		at = fmt.Sprintf("%d: %s", l.Line, at)
	}
	if l.Text == "" {
		return fmt.Sprintf("%s: %s", at, l.Status)
	}
	return fmt.Sprintf("%s: %s: %s", at, l.Status, l.Text)
}

// builder accumulates a policy set and its report.
type builder struct {
	set   samplingv1.PolicySet
	lines []ReportEntry
}

func (d *builder) report(s setting, result Status, format string, args ...any) {
	if s.path == "" {
		s.path = "(top level)"
	}
	d.lines = append(d.lines, ReportEntry{s.line(), s.path, result, fmt.Sprintf(format, args...)})
}

// finish removes invalid policies and unused budgets, reports unread settings and sorts the report.
func (d *builder) finish(root setting) (*samplingv1.PolicySet, []ReportEntry) {
	d.set.Policies = slices.DeleteFunc(d.set.GetPolicies(), func(p *samplingv1.Policy) bool {
		alone := &samplingv1.PolicySet{Policies: []*samplingv1.Policy{p}}
		for _, b := range d.set.GetBudgets() {
			if b.GetName() == p.GetBudget() {
				alone.Budgets = append(alone.Budgets, b)
			}
		}
		errs := policy.Validate(alone)
		for _, f := range errs {
			d.lines = append(d.lines, ReportEntry{0, p.GetName(), Skipped, f.Path + ": " + f.Text})
		}
		return len(errs) > 0
	})
	d.set.Budgets = slices.DeleteFunc(d.set.GetBudgets(), func(b *samplingv1.Budget) bool {
		return !slices.ContainsFunc(d.set.GetPolicies(), func(p *samplingv1.Policy) bool { return p.GetBudget() == b.GetName() })
	})
	root.unread(func(s setting) { d.report(s, Skipped, "no equivalent policy setting") })
	slices.SortStableFunc(d.lines, func(a, b ReportEntry) int { return a.Line - b.Line })
	return &d.set, d.lines
}

// name returns a valid, unique policy or budget name.
func (d *builder) name(parts ...string) string {
	text := strings.ToLower(strings.Join(parts, "/"))
	name := strings.Join(strings.FieldsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("_./", r)
	}), "-")
	if name == "" {
		name = "policy"
	}
	name = name[:min(len(name), 60)]
	taken := func(name string) bool {
		return slices.ContainsFunc(d.set.GetPolicies(), func(p *samplingv1.Policy) bool { return p.GetName() == name }) ||
			slices.ContainsFunc(d.set.GetBudgets(), func(b *samplingv1.Budget) bool { return b.GetName() == name })
	}
	for base, n := name, 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
