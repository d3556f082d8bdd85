package replay

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Results holds the checks of cases, by the name of the case.
type Results map[string][]Check

// Add records the checks of a case. It returns an error if the golden file could not represent them.
func (r Results) Add(name string, checks []Check) error {
	if _, exists := r[name]; exists {
		return fmt.Errorf("two cases have the name %s", name)
	}
	if len(checks) == 0 {
		return fmt.Errorf("%s has no checks", name)
	}

	for i, c := range checks {
		if parsed, ok := parseCheck(c.String()); !ok || parsed.Name != c.Name || strings.Contains(c.Name, "\n") {
			return fmt.Errorf("%s: the name of a check must be one line without %q, got %q", name, gotPrefix, c.Name)
		}
		if find(checks[:i], c) != nil {
			return fmt.Errorf("%s has two checks with the name %q", name, c.Name)
		}
	}

	r[name] = checks
	return nil
}

// String returns the golden file: the name of each case, followed by its indented checks.
func (r Results) String() string {
	var b strings.Builder

	for _, name := range slices.Sorted(maps.Keys(r)) {
		fmt.Fprintln(&b, name)

		for _, c := range r[name] {
			fmt.Fprintf(&b, "  %s\n", c)
		}
	}
	return b.String()
}

// ParseResults is the inverse of Results.String. An error has the number of the invalid line.
func ParseResults(text string) (Results, error) {
	results := Results{}
	name := ""

	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, " ") {
			name = line
			continue
		}

		c, ok := parseCheck(line)
		if !ok || name == "" {
			return nil, fmt.Errorf(`line %d must be the name of a case, or follow one and have the form "ok|FAIL test|score: NAME", got %q`, i+1, line)
		}

		results[name] = append(results[name], c)
	}
	return results, nil
}

// Summary returns a Markdown table of the passed checks in each set of cases.
func (r Results) Summary() string {
	const total = "total"

	cases := map[string]int{}
	checks := map[string][]Check{}

	for name, own := range r {
		set, _, _ := strings.Cut(name, "/")

		for _, row := range []string{set, total} {
			cases[row]++
			checks[row] = append(checks[row], own...)
		}
	}

	var b strings.Builder

	b.WriteString("| Set          | Cases |        Tests |        Score |\n|--------------|------:|-------------:|-------------:|\n")

	for _, row := range slices.Sorted(maps.Keys(cases)) {
		fmt.Fprintf(&b, "| %-12s | %5d | %12s | %12s |\n", row, cases[row], ratio(checks[row], Test), ratio(checks[row], Score))
	}
	return b.String()
}

func ratio(checks []Check, kind Kind) string {
	var passed, all int

	for _, c := range checks {
		if c.Kind != kind {
			continue
		}

		all++
		if c.Passed {
			passed++
		}
	}
	return fmt.Sprintf("%d of %d", passed, all)
}

// Change is a check that differs from the golden file. Old is nil for a new check, and New is nil for
// a removed check.
type Change struct {
	Case     string
	Old, New *Check
}

// Compare returns the differences between the golden file and new results, sorted by case.
func Compare(golden, results Results) []Change {
	names := slices.AppendSeq(slices.Collect(maps.Keys(golden)), maps.Keys(results))
	slices.Sort(names)

	var changes []Change

	for _, name := range slices.Compact(names) {
		for _, old := range golden[name] {
			if find(results[name], old) == nil {
				changes = append(changes, Change{Case: name, Old: &old})
			}
		}

		for _, c := range results[name] {
			if old := find(golden[name], c); old == nil || old.String() != c.String() {
				changes = append(changes, Change{Case: name, Old: old, New: &c})
			}
		}
	}
	return changes
}

// find returns the check with the same kind and name as c, or nil.
func find(checks []Check, c Check) *Check {
	for i := range checks {
		if checks[i].key() == c.key() {
			return &checks[i]
		}
	}
	return nil
}

// AffectsResult is false if a check still fails, and only its description differs.
func (c Change) AffectsResult() bool {
	return c.Old == nil || c.New == nil || c.Old.Passed != c.New.Passed
}

// MovesScore reports whether an existing scored check has the opposite result.
func (c Change) MovesScore() bool {
	return c.Old != nil && c.New != nil && c.New.Kind == Score && c.AffectsResult()
}

// BreaksTest reports whether a test fails that the golden file does not list as failing.
func (c Change) BreaksTest() bool {
	isFailedTest := c.New != nil && c.New.Kind == Test && !c.New.Passed
	return isFailedTest && c.AffectsResult()
}

// String returns the change as lines of a diff, without the name of the case.
func (c Change) String() string {
	var text string
	if c.Old != nil {
		text += "- " + c.Old.String() + "\n"
	}
	if c.New != nil {
		text += "+ " + c.New.String() + "\n"
	}
	return text
}
