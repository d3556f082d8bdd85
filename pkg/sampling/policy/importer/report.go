package importer

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Status describes how a setting was imported.
type Status string

// Import statuses.
const (
	// Translated settings keep the same share of the same kinds of traces.
	Translated Status = "translated"
	// Ignored settings have no effect on the policies.
	Ignored Status = "ignored"
	// Approximated settings select different traces in the cases that the report describes.
	Approximated Status = "approximated"
	// Unsupported settings fail the import.
	Unsupported Status = "unsupported"
)

// ReportEntry describes how one setting was imported.
type ReportEntry struct {
	// Line is the 1-based line in the input, or 0 for an absent setting.
	Line int
	// Path locates the setting.
	Path string
	// Policy names the outermost enclosing policy, if any.
	Policy string
	Status Status
	// Text is an optional explanation.
	Text string
}

// String formats the entry as one line.
func (e ReportEntry) String() string {
	at := e.Path
	if e.Policy != "" {
		at += fmt.Sprintf(" (%q)", e.Policy)
	}
	if e.Line > 0 {
		at = fmt.Sprintf("%d: %s", e.Line, at)
	}
	if e.Text == "" {
		return fmt.Sprintf("%s: %s", at, e.Status)
	}
	return fmt.Sprintf("%s: %s: %s", at, e.Status, e.Text)
}

// Report describes an import, in the order of the input.
type Report []ReportEntry

// Err returns an error that lists the entries with the given status, or nil if there are none.
func (r Report) Err(status Status) error {
	var list strings.Builder
	for _, e := range r {
		if e.Status == status {
			list.WriteString("\n  " + e.String())
		}
	}
	if list.Len() == 0 {
		return nil
	}
	return fmt.Errorf("no equivalent policies exist for these settings:%s", &list)
}

// builder accumulates a policy set and its report.
type builder struct {
	set   samplingv1.PolicySet
	lines Report
}

func (bu *builder) report(s setting, result Status, format string, args ...any) {
	if s.path == "" {
		s.path = "(top level)"
	}

	bu.lines = append(bu.lines, ReportEntry{s.line(), s.path, s.policy, result, fmt.Sprintf(format, args...)})
}

// add appends a policy that was translated from s, and its budget unless that is nil or already
// present.
func (bu *builder) add(s setting, p *samplingv1.Policy, budget *samplingv1.Budget) {
	alone := &samplingv1.PolicySet{Policies: []*samplingv1.Policy{p}}
	if budget != nil {
		if budget.GetName() == "" {
			budget.Name = p.GetName()
			bu.set.Budgets = append(bu.set.Budgets, budget)
		}

		p.Share, alone.Budgets = &samplingv1.Policy_Budget{Budget: budget.GetName()}, []*samplingv1.Budget{budget}
	}

	for _, f := range policy.Validate(alone) {
		bu.report(s, Unsupported, "%s: %s", f.Path, f.Text)
	}

	bu.set.Policies = append(bu.set.Policies, p)
	bu.report(s, Translated, "policy %s", p.GetName())
}

// reject reports s as unsupported, without separate entries for the settings within it.
func (bu *builder) reject(s setting, format string, args ...any) {
	s.skip()
	bu.report(s, Unsupported, format, args...)
}

// ignore reports those of the given keys that s contains.
func (bu *builder) ignore(s setting, reason string, keys ...string) {
	for _, key := range keys {
		if child := s.get(key); child.exists() {
			child.skip()
			bu.report(child, Ignored, "%s", reason)
		}
	}
}

// finish returns the set, or an error if any setting within roots is unsupported, unknown or
// malformed.
func (bu *builder) finish(roots ...setting) (*samplingv1.PolicySet, Report, error) {
	for _, root := range roots {
		root.walk(func(s setting) {
			if problem, read := s.read[s.node]; problem != "" {
				bu.report(s, Unsupported, "%s", problem)
			} else if !read && s.node.Kind == yaml.ScalarNode {
				bu.report(s, Unsupported, "unknown setting")
			}
		})
	}
	slices.SortStableFunc(bu.lines, func(a, b ReportEntry) int { return a.Line - b.Line })
	bu.lines = slices.Compact(bu.lines)
	if err := bu.lines.Err(Unsupported); err != nil {
		return nil, nil, err
	}
	if errs := policy.Validate(&bu.set); len(errs) > 0 {
		return nil, nil, fmt.Errorf("translated set exceeds a limit: %s: %s", errs[0].Path, errs[0].Text)
	}
	return &bu.set, bu.lines, nil
}

// name returns a valid, unique policy or budget name.
func (bu *builder) name(text string) string {
	name := strings.Join(strings.FieldsFunc(strings.ToLower(text), isNameSeparator), "-")
	if name == "" {
		name = "policy"
	}

	name = name[:min(len(name), 60)]

	for base, n := name, 2; bu.isTaken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}

	return name
}

// isNameSeparator reports whether r separates the words of a lower-case name.
func isNameSeparator(r rune) bool {
	isLetter := 'a' <= r && r <= 'z'
	isDigit := '0' <= r && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("_./", r)
}

// isTaken reports whether a policy or a budget has the given name.
func (bu *builder) isTaken(name string) bool {
	for _, p := range bu.set.GetPolicies() {
		if p.GetName() == name {
			return true
		}
	}

	for _, b := range bu.set.GetBudgets() {
		if b.GetName() == name {
			return true
		}
	}
	return false
}
