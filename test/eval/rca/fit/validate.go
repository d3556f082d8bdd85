package fit

import (
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback/rank"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// Case is the evidence of one labeled period.
type Case struct {
	Set, Name string
	Snapshot  *evidence.Snapshot
	Truth     grade.Truth
}

// application returns the system that c was recorded on. Several data sets use the same two.
func (c *Case) application() string {
	switch {
	case strings.HasSuffix(c.Set, "-tt"), strings.HasPrefix(c.Name, "tt-"):
		return "train-ticket"
	case strings.HasSuffix(c.Set, "-ob"), strings.HasSuffix(c.Set, "online-boutique"), strings.HasPrefix(c.Name, "ob-"):
		return "online-boutique"
	}
	return c.Set
}

// Result has the weights for all cases, and for each case those that were fitted without its data set
// and without any other case of its application. All have the same Scale.
type Result struct {
	Weights rank.Weights
	LeftOut []rank.Weights
}

// Validate fits the weights. examples has the result of Examples for each case.
func Validate(cases []Case, examples [][]Example) (r Result, err error) {
	sizes := map[string]float64{}
	for i, c := range cases {
		sizes[c.Set] += float64(len(examples[i]))
	}
	// The cases of a set resemble each other, so its influence grows only with the root of their number.
	const fullSize = 16
	collect := func(include func(*Case) bool) (included []Example) {
		for i := range cases {
			for _, e := range examples[i] {
				e.Weight = min(1, math.Sqrt(fullSize/sizes[cases[i].Set]))
				if include(&cases[i]) {
					included = append(included, e)
				}
			}
		}
		return included
	}
	if r.Weights, err = Weights(collect(func(*Case) bool { return true })); err != nil {
		return r, err
	}
	var folds []Fold
	for i, c := range cases {
		inFold := func(o *Case) bool { return o.Set == c.Set && o.application() == c.application() }
		if first := slices.IndexFunc(cases, func(o Case) bool { return inFold(&o) }); first < i {
			r.LeftOut = append(r.LeftOut, r.LeftOut[first])
			continue
		}

		w, err := Weights(collect(func(o *Case) bool { return o.Set != c.Set && o.application() != c.application() }))
		if err != nil {
			return r, err
		}

		r.LeftOut = append(r.LeftOut, w)
		folds = append(folds, Fold{Weights: w, Examples: collect(inFold)})
	}

	r.Weights[rank.Scale] = Scale(folds)
	for _, fold := range folds {
		fold.Weights[rank.Scale] = r.Weights[rank.Scale]
	}
	return r, nil
}

// WithoutLedger returns a copy of s in which all causes are ranked.
func WithoutLedger(s *evidence.Snapshot) *evidence.Snapshot {
	ranked := *s
	ranked.Entries = nil
	return &ranked
}

// Examples returns the rankings of the incidents that answer the faults of c. It finds them with the
// prior weights, so that the examples do not depend on an earlier fit.
func (c *Case) Examples() (examples []Example) {
	w := priorWeights()
	w[rank.Scale] = 1
	incidents := analyze(WithoutLedger(c.Snapshot), w)

	for _, o := range c.Truth.Match(convert(incidents)).Outcomes {
		if o.Incident < 0 {
			continue
		}
		var e Example
		for _, candidate := range incidents[o.Incident].Diagnosis.Candidates {
			e.Candidates = append(e.Candidates, candidate.Features)
			cause := grade.Cause{Service: serviceName(candidate.Entity)}
			e.Right = append(e.Right, grade.Outcome{Fault: o.Fault, Causes: []grade.Cause{cause}}.Rank() == 1)
		}

		examples = append(examples, e)
	}
	return examples
}

// Incidents returns the incidents of a snapshot as the REST API would, if it had the given weights.
func Incidents(s *evidence.Snapshot, w rank.Weights) []grade.Incident { return convert(analyze(s, w)) }

// analyze omits the notices of lost telemetry, which have no cause, and chronic incidents, which labels do not cover.
func analyze(s *evidence.Snapshot, w rank.Weights) []rca.Incident {
	return slices.DeleteFunc(rca.Analyze(s, rca.Model{Weights: w}), func(i rca.Incident) bool { return i.TelemetryLost || i.Chronic })
}

func convert(incidents []rca.Incident) (converted []grade.Incident) {
	for _, i := range incidents {
		g := grade.Incident{
			StartTime: i.Window.Fault.Start.UTC(),
			Verdict:   "VERDICT_" + strings.ToUpper(string(i.Diagnosis.Verdict)),
			Causes:    Causes(i.Diagnosis),
		}
		if !i.Ongoing {
			g.EndTime = i.Window.Fault.End.UTC()
		}

		converted = append(converted, g)
	}
	return converted
}

// Causes returns the causes of a diagnosis as the REST API would.
func Causes(d rca.Diagnosis) (causes []grade.Cause) {
	for _, c := range d.Causes {
		causes = append(causes, grade.Cause{Service: serviceName(c.Entity), Node: c.Node, Kind: string(c.Kind), Confidence: c.Confidence})
	}
	return causes
}

func serviceName(id string) string { return entity.ServiceName(entity.Identified(id)) }
