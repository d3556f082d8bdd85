package rca

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

const pagesText = `Each case is sent over OTLP as its own tenant, without the fault time. A page is the first message above
info since an incident opened or reopened, and uses only the telemetry up to its time. It is in time until
30 s, or one sample interval, after the end of the fault. It is right if it also names the right entity. The
delay is that of the right pages, from the start of the fault. Further pages for a fault are repeated, and
pages without a fault are false. A false all-clear resolves an incident that paged while its fault goes
on. The last column is from the next table.`

const incidentsText = `These are the incidents in hindsight, after all telemetry was analyzed. The answer to a fault is the
overlapping incident of /api/v1/incidents whose start is nearest to it; n faults that start together
share the n nearest. Other incidents are duplicates if they start during the fault, and false if they
start outside all known faults. Hours is the length of the telemetry, including fault-free cases. The
type is not graded where a data set has none.

Sets with a suffix convert every second case differently: raw keeps the source's metric names and has
no units or span kinds, graph adds service graph metrics, and history adds a fault-free minute of
traces and logs before the case. The later tables exclude them.`

func report(sets []setResult) string {
	main := slices.DeleteFunc(slices.Clone(sets), func(s setResult) bool { return s.Variant })
	return pagesTable(sets) + incidentsTable(sets) + kindsTable(main) + toldTable(main) + calibrationTable(main) + wrongPagesTable(main) + wrongTable(main)
}

func pagesTable(sets []setResult) string {
	t := newTable("Pages", pagesText,
		"Set", "Faults", "Paged in time", "First page right", "Median delay", "Repeated", "False", "False all-clears", "Right in hindsight")

	for _, s := range sets {
		var pages grade.Pages
		var hindsight grade.Totals

		for _, r := range s.results {
			pages.Add(r.pages)
			hindsight.Add(r.Outcomes...)
		}

		faults := len(pages.First)
		right, median := pages.Right()

		delay := "-"
		if right > 0 {
			delay = fmt.Sprintf("%.0f s", median.Seconds())
		}

		t.row(s.Name, faults, share(pages.InTime(), faults), share(right, faults), delay,
			len(pages.Repeated), len(pages.False), len(pages.FalseAllClears), share(hindsight.First, faults))
	}
	return t.String()
}

func incidentsTable(sets []setResult) string {
	t := newTable("Incidents", incidentsText,
		"Set", "Faults", "First entity right", "Entity and type", "In top 3", "No answer", "Duplicate", "False", "Hours", "Brier")
	for _, s := range sets {
		var n grade.Totals
		duplicates, falseIncidents, hours := 0, 0, 0.0
		for _, r := range s.results {
			n.Add(r.Outcomes...)
			duplicates += len(r.Duplicate)
			falseIncidents += len(r.False)
			hours += r.duration.Hours()
		}
		t.row(s.Name, n.Faults, share(n.First, n.Faults), share(n.Exact, n.Faults), share(n.TopThree, n.Faults),
			n.Missed, duplicates, falseIncidents, hours, n.Brier())
	}
	return t.String()
}

func kindsTable(sets []setResult) string {
	t := newTable("Incidents by fault type", "The same answers, grouped by the injected fault.",
		"Set", "Type", "Faults", "First entity right", "Entity and type", "No answer")
	for _, s := range sets {
		byKind := make(map[string][]grade.Outcome)
		for _, o := range outcomes(s) {
			kind := cmp.Or(o.Fault.Kind, o.Fault.Name)
			byKind[kind] = append(byKind[kind], o)
		}

		for _, kind := range slices.Sorted(maps.Keys(byKind)) {
			var n grade.Totals
			n.Add(byKind[kind]...)
			t.row(s.Name, kind, n.Faults, n.First, n.Exact, n.Missed)
		}
	}
	return t.String()
}

func toldTable(sets []setResult) string {
	t := newTable("With the fault time given",
		"First entity right. Only one of two simultaneous faults can be first.", "Set", "Faults", "On-demand diagnosis")
	for _, s := range sets {
		n := onDemandTotals(s)
		t.row(s.Name, n.Faults, share(n.First, n.Faults))
	}
	return t.String()
}

func calibrationTable(sets []setResult) string {
	t := newTable("Calibration", "Confidence of the first cause of each answer. The Brier score refers to the entity.",
		"Confidence", "Answers", "Mean confidence", "First entity right", "Entity and type", "Brier")
	for _, bin := range []struct {
		name     string
		from, to float64
	}{
		{"below 0.5", 0, 0.5},
		{"0.5 to 0.7", 0.5, 0.7},
		{"0.7 to 0.9", 0.7, grade.HighConfidence},
		{"0.9 or more", grade.HighConfidence, math.Inf(1)},
		{"all", 0, math.Inf(1)},
	} {
		var n grade.Totals
		for _, o := range outcomes(sets...) {
			if len(o.Causes) > 0 && o.Causes[0].Confidence >= bin.from && o.Causes[0].Confidence < bin.to {
				n.Add(o)
			}
		}
		t.row(bin.name, n.Faults, n.MeanConfidence(), share(n.First, n.Faults), share(n.Exact, n.Faults), n.Brier())
	}
	return t.String()
}

func wrongPagesTable(sets []setResult) string {
	t := newTable("Wrong pages", "Cases with a first page that is missing or names the wrong entity, or with unwanted messages.", "Set", "Case", "Problems")

	for _, s := range sets {
		for i, r := range s.results {
			if problems := pageProblems(r.pages); len(problems) > 0 {
				t.row(s.Name, s.Cases[i].Name, strings.Join(problems, "; "))
			}
		}
	}
	return t.String()
}

func pageProblems(pages grade.Pages) (problems []string) {
	for _, first := range pages.First {
		switch {
		case first.Page == nil:
			problems = append(problems, first.Fault.Name+": no page in time")
		case !first.Right():
			problems = append(problems, fmt.Sprintf("%s: %s instead of %s", first.Fault.Name, cmp.Or(first.Page.Cause.Service, "no cause"), first.Fault.Service))
		}
	}

	add := func(label string, unwanted []grade.Notification) {
		if len(unwanted) > 0 {
			problems = append(problems, fmt.Sprintf("%s: %d", label, len(unwanted)))
		}
	}

	add("repeated", pages.Repeated)
	add("false", pages.False)
	add("false all-clears", pages.FalseAllClears)

	return problems
}

func wrongTable(sets []setResult) string {
	t := newTable("Wrong answers", "Faults whose incident is missing or has the wrong entity or type.", "Set", "Case", "Fault", "True cause", "Answer")
	for _, s := range sets {
		for i, r := range s.results {
			for _, o := range slices.DeleteFunc(slices.Clone(r.Outcomes), grade.Outcome.Exact) {
				answer := "none"
				if len(o.Causes) > 0 {
					answer = fmt.Sprintf("%s %s (%.2f)", o.Causes[0].Service, o.Causes[0].Kind, o.Causes[0].Confidence)
				}
				t.row(s.Name, s.Cases[i].Name, o.Fault.Name, strings.TrimSpace(o.Fault.Service+" "+o.Fault.Kind), answer)
			}
		}
	}
	return t.String()
}

func outcomes(sets ...setResult) (all []grade.Outcome) {
	for _, s := range sets {
		for _, r := range s.results {
			all = append(all, r.Outcomes...)
		}
	}
	return all
}

func onDemandTotals(s setResult) (n grade.Totals) {
	for _, r := range s.results {
		n.Add(r.onDemand...)
	}

	return n
}

func share(n, total int) string {
	if total == 0 {
		return "-"
	}
	return fmt.Sprintf("%d (%.2f)", n, float64(n)/float64(total))
}

// table is a Markdown section with one table.
type table struct{ strings.Builder }

func newTable(title, text string, header ...any) *table {
	t := new(table)
	fmt.Fprintf(t, "\n### %s\n\n%s\n\n", title, text)
	t.row(header...)
	fmt.Fprintln(t, strings.Repeat("|---", len(header))+"|")
	return t
}

func (t *table) row(cells ...any) {
	for _, cell := range cells {
		if v, ok := cell.(float64); ok && math.IsNaN(v) {
			cell = "-"
		} else if ok {
			cell = fmt.Sprintf("%.2f", v)
		}
		fmt.Fprintf(t, "| %v ", cell)
	}
	fmt.Fprintln(t, "|")
}
