package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Fate is what became of a setting.
type Fate string

// The fates.
const (
	Translated   Fate = "translated"
	Approximated Fate = "approximated"
	LeftOut      Fate = "left out"
)

// Line says what became of a setting.
type Line struct {
	// Number is the line in the file, from 1; 0 where it is not known, as in TOML.
	Number int
	// Path of the setting.
	Path string
	Fate Fate
	// Text says how or why; empty if there is nothing to say.
	Text string
}

// String gives the line as it is printed.
func (l Line) String() string {
	at := l.Path
	if l.Number > 0 {
		at = fmt.Sprintf("%d: %s", l.Number, at)
	}
	if l.Text == "" {
		return fmt.Sprintf("%s: %s", at, l.Fate)
	}
	return fmt.Sprintf("%s: %s: %s", at, l.Fate, l.Text)
}

// draft is a set in the making.
type draft struct {
	set   samplingv1.PolicySet
	lines []Line
}

func (d *draft) report(s setting, fate Fate, format string, args ...any) {
	if s.path == "" {
		s.path = "all of it"
	}
	d.lines = append(d.lines, Line{s.line(), s.path, fate, fmt.Sprintf(format, args...)})
}

// finish takes out what has a fault after all, tells of every setting that nobody asked for, and sorts the report.
func (d *draft) finish(root setting) (*samplingv1.PolicySet, []Line) {
	d.set.Policies = slices.DeleteFunc(d.set.GetPolicies(), func(p *samplingv1.Policy) bool {
		alone := &samplingv1.PolicySet{Policies: []*samplingv1.Policy{p}}
		for _, b := range d.set.GetBudgets() {
			if b.GetName() == p.GetBudget() {
				alone.Budgets = append(alone.Budgets, b)
			}
		}
		faults := policy.Validate(alone)
		for _, f := range faults {
			d.lines = append(d.lines, Line{0, p.GetName(), LeftOut, f.Path + ": " + f.Text})
		}
		return len(faults) > 0
	})
	d.set.Budgets = slices.DeleteFunc(d.set.GetBudgets(), func(b *samplingv1.Budget) bool {
		return !slices.ContainsFunc(d.set.GetPolicies(), func(p *samplingv1.Policy) bool { return p.GetBudget() == b.GetName() })
	})
	root.unread(func(s setting) { d.report(s, LeftOut, "policies have no such setting") })
	slices.SortStableFunc(d.lines, func(a, b Line) int { return a.Number - b.Number })
	return &d.set, d.lines
}

// name makes one that a policy or a budget can have, and that no other has.
func (d *draft) name(parts ...string) string {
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
