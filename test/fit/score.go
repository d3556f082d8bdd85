package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/test/harness/replay"
)

// maxSuspects is the number of candidates that an incident lists.
const maxSuspects = 3

// tally counts the results of some pages.
type tally struct {
	pages, right, amongSuspects, likely, wronglyLikely int
	// logLoss is the sum of the negative logarithms of the probabilities that the labelled causes have got.
	logLoss float64
}

func (t *tally) add(p page, weights map[string]float64) {
	features := slices.Sorted(maps.Keys(weights))

	var vector []float64
	for _, name := range features {
		vector = append(vector, weights[name])
	}

	c := newChoice(p.Candidates, p.Truth, features, 1)
	each, accepted := c.probabilities(vector)

	t.pages++
	t.logLoss -= math.Log(accepted)

	// An incident names the most probable candidate, even if a cause that is no candidate is more probable.
	candidates := each[:len(each)-1]

	for rank := range min(len(candidates), maxSuspects) {
		best := slices.Index(candidates, slices.Max(candidates))
		isLikely := candidates[best] >= result.LikelyConfidence

		t.likely += count(isLikely)
		t.wronglyLikely += count(isLikely && !c.isAccepted[best])

		if c.isAccepted[best] {
			t.right += count(rank == 0)
			t.amongSuspects++

			return
		}

		candidates[best] = -1
	}
}

func count(condition bool) int {
	if condition {
		return 1
	}

	return 0
}

// The rows of the report that add up several applications.
const (
	totalWithTraces    = "Total"
	totalWithoutTraces = "Total without traces"
)

// crossValidate scores the pages of each application with weights from the other applications. The result is keyed by the name of
// an application or of a total. The row of an application has only its complete recordings.
func crossValidate(pages []page, features []string) (map[string]*tally, error) {
	tallies := map[string]*tally{totalWithTraces: {}, totalWithoutTraces: {}}

	for _, name := range applicationsOf(pages) {
		others := slices.DeleteFunc(slices.Clone(pages), func(p page) bool { return p.Application == name })

		weights, err := fit(others, features)
		if err != nil {
			return nil, fmt.Errorf("without %s: %w", name, err)
		}

		tallies[name] = &tally{}

		for _, p := range pages {
			switch {
			case p.Application != name:
			case p.WithoutTraces:
				tallies[totalWithoutTraces].add(p, weights)
			case name == nodeApplication, name == simulatedApplication:
				tallies[name].add(p, weights)
			default:
				tallies[name].add(p, weights)
				tallies[totalWithTraces].add(p, weights)
			}
		}
	}

	return tallies, nil
}

func applicationsOf(pages []page) (names []string) {
	for _, p := range pages {
		names = append(names, p.Application)
	}

	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// totalLogLoss covers the pages of all recordings.
func totalLogLoss(tallies map[string]*tally) (total float64) {
	for _, name := range []string{totalWithTraces, totalWithoutTraces, nodeApplication} {
		if t := tallies[name]; t != nil {
			total += t.logLoss
		}
	}

	return total
}

// report writes the score of each application, and the weight and the worth of each feature, as Markdown tables.
func report(ctx context.Context, w io.Writer, pages []page, weights map[string]float64) error {
	features := cause.Features()

	tallies, err := crossValidate(pages, features)
	if err != nil {
		return err
	}

	fmt.Fprint(w, "| Application | First pages | Right | Among three | `likely` | Of these, wrong |\n|---|--:|--:|--:|--:|--:|\n")

	for _, name := range append(applicationsOf(pages), totalWithTraces, totalWithoutTraces) {
		t := tallies[name]
		fmt.Fprintf(w, "| %s | %d | %d | %d | %d | %d |\n", name, t.pages, t.right, t.amongSuspects, t.likely, t.wronglyLikely)
	}

	fmt.Fprintf(w, "\nThe totals omit %s and %s. The log loss of all recordings is %.1f.\n\n", nodeApplication, simulatedApplication, totalLogLoss(tallies))
	fmt.Fprint(w, "| Feature | Weight | Added log loss without it | Right without it |\n|---|--:|--:|--:|\n")

	without := make([]map[string]*tally, len(features))

	err = replay.Each(ctx, len(features), func(_ context.Context, i int) (err error) {
		without[i], err = crossValidate(pages, slices.Delete(slices.Clone(features), i, i+1))
		return err
	})
	if err != nil {
		return err
	}

	for i, name := range features {
		addedLoss := totalLogLoss(without[i]) - totalLogLoss(tallies)
		fmt.Fprintf(w, "| `%s` | %.2f | %.1f | %d |\n", name, weights[name], addedLoss, without[i][totalWithTraces].right)
	}

	return nil
}
