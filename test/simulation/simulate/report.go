package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/generate"
	"github.com/triflow/triflow/test/simulation/judge"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// system is what the report needs of one result.
type system struct {
	// fault is the kind of the intended fault.
	fault       string
	scenario    *scenario.Scenario
	grade       judge.Grade
	isHindsight bool
}

func summarize(fault string, r *judge.Result) system {
	return system{fault: fault, scenario: r.Scenario, grade: r.Grade(), isHindsight: r.IsHindsight}
}

// kindOf returns the row of a fault in the table by fault.
func (s *system) kindOf(f *judge.Fault) string {
	if s.fault != generate.NoFault && f.Change == &s.scenario.Changes[0] {
		return s.fault
	}
	return "another event does harm"
}

// dialectsOf returns those that show a fault: of the changed component, of its callers, and of its queues.
func (s *system) dialectsOf(f *judge.Fault) (names []string) {
	for _, c := range append(s.scenario.Callers(f.Change.Component), f.Change.Component) {
		name := s.scenario.Dialect(c).Name
		if scenario.KindOf(c) == scenario.Queue {
			name = scenario.ProductOf(c)
		}

		if name != dialect.Uninstrumented && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// pipeline returns the way in which the telemetry of a system is incomplete.
func (s *system) pipeline() string {
	for _, setting := range s.scenario.Settings {
		if setting.Component == scenario.CollectorName || setting.Parameter == scenario.Skew {
			return setting.Assignment()
		}
	}

	if slices.Contains(slices.Collect(maps.Values(s.scenario.Dialects)), dialect.Uninstrumented) {
		return "a service sends nothing"
	}
	return "complete"
}

// table has the outcomes of each row.
type table map[string][]judge.Outcome

// totals adds up all systems.
type totals struct {
	byFault, byDialect, byPipeline table

	outcomes []judge.Outcome
	// delays has the time from each change to its first page.
	delays []time.Duration

	blamesHealthy, confirmed, confirmedWrong int
	// These count systems.
	withoutFault, withExtra, withFalse int
	isHindsight                        bool
}

func (t *totals) add(s *system) {
	t.isHindsight = t.isHindsight || s.isHindsight

	if len(s.grade.Faults) == 0 {
		t.withoutFault++
	}
	if len(s.grade.Extra) > 0 {
		t.withExtra++
	}
	if len(s.grade.False) > 0 {
		t.withFalse++
	}

	for i := range s.grade.Faults {
		t.addFault(s, &s.grade.Faults[i])
	}
}

func (t *totals) addFault(s *system, f *judge.Fault) {
	t.outcomes = append(t.outcomes, f.Outcome)
	t.byFault[s.kindOf(f)] = append(t.byFault[s.kindOf(f)], f.Outcome)
	t.byPipeline[s.pipeline()] = append(t.byPipeline[s.pipeline()], f.Outcome)

	for _, name := range s.dialectsOf(f) {
		t.byDialect[name] = append(t.byDialect[name], f.Outcome)
	}

	if f.Outcome != judge.Missed {
		t.delays = append(t.delays, f.Page.At-f.Change.At)
	}
	if f.BlamesHealthy {
		t.blamesHealthy++
	}

	if f.Page.Verdict == "confirmed" {
		t.confirmed++

		if f.Outcome == judge.Wrong {
			t.confirmedWrong++
		}
	}
}

// writeReport writes the scores of the systems whose seeds begin with first.
func writeReport(out io.Writer, first uint64, systems []system) error {
	t := totals{byFault: table{}, byDialect: table{}, byPipeline: table{}}
	for i := range systems {
		t.add(&systems[i])
	}

	var b bytes.Buffer

	fmt.Fprintf(&b, "First pages in SIMULATED systems, seeds %d to %d. Shares are in percent, with 95%% intervals.\n", first, first+uint64(len(systems))-1)

	if t.isHindsight {
		fmt.Fprintln(&b, "This binary does not report its messages, so each incident counts as one page with its final cause.")
	}

	t.byFault.write(&b, "FAULT")
	t.byDialect.write(&b, "DIALECT")
	t.byPipeline.write(&b, "TELEMETRY")
	table{"all": t.outcomes}.write(&b, "TOTAL")

	faults := len(t.outcomes)

	fmt.Fprintln(&b)
	fmt.Fprintf(&b, "First pages that blame a healthy component: %s\n", fraction(t.blamesHealthy, faults))
	fmt.Fprintf(&b, "First pages that are confirmed: %s\n", fraction(t.confirmed, faults))
	fmt.Fprintf(&b, "Confirmed first pages that are wrong: %s\n", fraction(t.confirmedWrong, t.confirmed))
	fmt.Fprintf(&b, "Systems with a further page during harm: %s\n", fraction(t.withExtra, len(systems)))
	fmt.Fprintf(&b, "Systems with a page without harm: %s\n", fraction(t.withFalse, len(systems)))
	fmt.Fprintf(&b, "Systems without serious harm: %s\n", fraction(t.withoutFault, len(systems)))

	if slices.Sort(t.delays); len(t.delays) > 0 && !t.isHindsight {
		median, slow := t.delays[len(t.delays)/2], t.delays[len(t.delays)*9/10]
		fmt.Fprintf(&b, "Time from the change to its first page: median %v, 90th percentile %v\n", median.Round(time.Second), slow.Round(time.Second))
	}

	_, err := b.WriteTo(out)
	return err
}

func (t table) write(b *bytes.Buffer, title string) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\n%s\tFAULTS\tRIGHT\tUNKNOWN\tWRONG\tMISSED\n", title)

	for _, row := range slices.Sorted(maps.Keys(t)) {
		counts := map[judge.Outcome]int{}
		for _, outcome := range t[row] {
			counts[outcome]++
		}

		n := len(t[row])
		fmt.Fprintf(w, "%s\t%d", row, n)

		for _, outcome := range []judge.Outcome{judge.Right, judge.Unknown, judge.Wrong, judge.Missed} {
			fmt.Fprintf(w, "\t%s", percent(counts[outcome], n))
		}

		fmt.Fprintln(w)
	}

	_ = w.Flush() // a buffer does not fail
}

func fraction(k, n int) string { return fmt.Sprintf("%d of %d, %s", k, n, percent(k, n)) }

func percent(k, n int) string {
	if n == 0 {
		return "-"
	}

	low, high := wilson(k, n)
	return fmt.Sprintf("%.0f (%.0f-%.0f)", 100*float64(k)/float64(n), 100*low, 100*high)
}

// wilson returns the 95% score interval for k successes in n trials (Wilson 1927).
func wilson(k, n int) (low, high float64) {
	const z = 1.959964

	successes, trials := float64(k), float64(n)
	center := (successes + z*z/2) / (trials + z*z)
	radius := z / (trials + z*z) * math.Sqrt(successes*(trials-successes)/trials+z*z/4)

	return max(0, center-radius), min(1, center+radius)
}
