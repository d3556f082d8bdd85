package rca

import (
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback/rank"
	"github.com/triflow/triflow/test/eval/rca/fit"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/eval/rca/perturb"
)

// minSets keeps a run on a few data sets from replacing the weights.
const minSets = 8

const validationText = `Each case is analyzed without the fault time, with weights that were fitted without its data set and
without any other case of its application. The features and the rules that derive symptoms were
developed on all these sets, so expect lower figures on other systems. Confirmed also counts duplicate
and false incidents. Wrong counts the confirmed incidents with a wrong entity or type.`

// validate fits the weights of the ranking. It returns the scores with each system left out, and the
// weights for all systems. With fewer than minSets data sets, it returns neither.
func validate(sets []setResult) (string, rank.Weights, error) {
	var cases []fit.Case
	var names []string
	for _, s := range sets {
		for _, r := range s.results {
			if r.evidence.Snapshot != nil {
				cases = append(cases, r.evidence)
				names = append(names, s.Name)
			}
		}
	}

	names = slices.Compact(names)
	if len(names) < minSets {
		return "", nil, nil
	}

	fitted, err := fit.Validate(cases, forEach(cases, func(i int) []fit.Example { return cases[i].Examples() }))
	if err != nil {
		return "", nil, err
	}

	results := forEach(cases, func(i int) grade.Result {
		return cases[i].Truth.Match(fit.Incidents(cases[i].Snapshot, fitted.LeftOut[i]))
	})
	t := newScoreTable("Systems left out of fitting", validationText, "Set")
	for _, name := range names {
		var own []grade.Result
		for i, c := range cases {
			if c.Set == name {
				own = append(own, results[i])
			}
		}
		t.scores(name, own)
	}
	t.scores("all", results)
	return t.String() + perturbationTable(cases, fitted.LeftOut), fitted.Weights, nil
}

func perturbationTable(cases []fit.Case, weights []rank.Weights) string {
	t := newScoreTable("Changed and degraded telemetry", "All cases of the previous table, after a change to their evidence.", "Change")
	add := func(name string, perturbation func(fit.Case) perturb.Perturbation) {
		t.scores(name, forEach(cases, func(i int) grade.Result {
			p := perturbation(cases[i])
			incidents := fit.Incidents(p.Apply(cases[i].Snapshot), weights[i])
			for _, incident := range incidents {
				for j := range incident.Causes {
					c := &incident.Causes[j]
					c.Service = p.Original(c.Service)
					c.Node = p.Original(c.Node)
				}
			}
			return cases[i].Truth.Match(incidents)
		}))
	}

	for _, p := range perturb.All() {
		add(p.Name, func(fit.Case) perturb.Perturbation { return p })
	}
	add("baseline from another day", func(c fit.Case) perturb.Perturbation {
		if len(c.Truth.Faults) == 0 {
			return perturb.BaselineFromAnotherDay(evidence.TimeOf(c.Truth.Start.Add(c.Truth.End.Sub(c.Truth.Start) / 2)))
		}
		return perturb.BaselineFromAnotherDay(evidence.TimeOf(c.Truth.Faults[0].Start.Add(-changeLead)))
	})
	return t.String()
}

// changeLead is the time before a fault in which its change may have been made.
const changeLead = 15 * time.Second

func newScoreTable(title, text, subject string) *table {
	return newTable(title, text, subject, "Faults", "First entity right", "Entity and type", "No answer", "Duplicate", "False", "Confirmed", "Wrong", "Brier")
}

func (t *table) scores(label string, results []grade.Result) {
	var n grade.Totals
	var duplicates, falseIncidents, confirmed, wrong int
	for _, r := range results {
		n.Add(r.Outcomes...)
		duplicates += len(r.Duplicate)
		falseIncidents += len(r.False)
		confirmed += r.Confirmed
		wrong += r.WronglyConfirmed
	}
	t.row(label, n.Faults, share(n.First, n.Faults), share(n.Exact, n.Faults), n.Missed, duplicates, falseIncidents, confirmed, wrong, n.Brier())
}

// forEach calls f with the index of each case, on all cores, and returns the results in order.
func forEach[T any](cases []fit.Case, f func(i int) T) []T {
	results := make([]T, len(cases))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))

	for i := range cases {
		group.Go(func() error {
			results[i] = f(i)
			return nil
		})
	}

	_ = group.Wait() // f cannot fail
	return results
}
