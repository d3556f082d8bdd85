// Package perturb transforms evidence snapshots for metamorphic tests of the analysis (Chen et al.
// 1998). An exact perturbation preserves all information and must change no answer. The others remove
// information, so an answer may become less certain but must not become confirmed and wrong.
package perturb

import (
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Perturbation is a named transformation. Its functions are deterministic and safe for concurrent use.
type Perturbation struct {
	Name string
	// Exact is true if the perturbation must change no answer.
	Exact bool
	// Apply does not modify its argument, with which the result may share memory.
	Apply func(*evidence.Snapshot) *evidence.Snapshot
	// Original returns the ID that an entity, instance or host had before Apply. It also accepts the
	// name of an entity without its qualifiers.
	Original func(entityID string) string
}

// All returns the perturbations that the evaluation applies, exact ones first.
func All() []Perturbation {
	return []Perturbation{
		{Name: "renamed entities", Exact: true, Apply: rename, Original: originalID},
		{Name: "changed units", Exact: true, Apply: changeUnits, Original: sameID},
		{Name: "reversed order", Exact: true, Apply: reverse, Original: sameID},
		{Name: "30 % of series removed", Apply: removeSeries, Original: sameID},
		{Name: "metrics every 60 s", Apply: downsampleMetrics, Original: sameID},
		{Name: "10 % head sampling", Apply: sampleTraces, Original: sameID},
	}
}

func sameID(id string) string { return id }

// changeUnits converts metrics from seconds to milliseconds, and scales latencies without a unit alike.
func changeUnits(s *evidence.Snapshot) *evidence.Snapshot {
	return mapSeries(s, func(series evidence.Series) evidence.Series {
		if series.Signal != "" {
			return series
		}

		switch meaning := series.MetricMeaning(); {
		case series.Unit == "s":
			series.Unit = "ms"
		case meaning.Class != semantics.Latency || meaning.Unit != "":
			return series
		}

		toMilliseconds := func(v float64) float64 { return 1000 * v }
		series.Meaning = nil
		series.Values = mapSlice(series.Values, toMilliseconds)
		series.P50 = mapSlice(series.P50, toMilliseconds)
		series.P90 = mapSlice(series.P90, toMilliseconds)
		return series
	})
}

// reverse reverses the order of series and templates.
func reverse(s *evidence.Snapshot) *evidence.Snapshot {
	out := new(*s)
	out.Series = reversed(s.Series)
	out.Templates = reversed(s.Templates)
	out.Earlier = mapSlice(s.Earlier, func(e evidence.Earlier) evidence.Earlier {
		e.Series = reversed(e.Series)
		return e
	})
	return out
}

func reversed[T any](in []T) []T {
	out := slices.Clone(in)
	slices.Reverse(out)
	return out
}

// mapSeries returns a copy of s with f applied to each series, including those of earlier days. It
// omits the results that have no points.
func mapSeries(s *evidence.Snapshot, f func(evidence.Series) evidence.Series) *evidence.Snapshot {
	apply := func(all []evidence.Series) []evidence.Series {
		return slices.DeleteFunc(mapSlice(all, f), func(series evidence.Series) bool { return len(series.Times) == 0 })
	}
	out := *s
	out.Series = apply(s.Series)
	out.Earlier = mapSlice(s.Earlier, func(e evidence.Earlier) evidence.Earlier {
		e.Series = apply(e.Series)
		return e
	})
	return &out
}

func mapSlice[T any](in []T, f func(T) T) []T {
	out := slices.Clone(in)
	for i := range out {
		out[i] = f(out[i])
	}
	return out
}
