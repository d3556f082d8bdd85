package series

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// deriveErrorRatios converts the error metrics that can be related to the traffic of their entity to
// ratios, which are comparable between entities and do not depend on load.
func deriveErrorRatios(prepared []Prepared) {
	traffic := trafficBySubject(prepared)
	counts := slices.DeleteFunc(pointers(prepared), func(p *Prepared) bool { return p.Class != semantics.Errors || p.Ratio || len(p.Counts) > 0 })
	byMetric := func(p *Prepared) [2]string { return [2]string{p.Metric, p.Unit} }
	for _, group := range groupBy(counts, byMetric) {
		requests := make([][]float64, len(group))
		for i, p := range group {
			if load := traffic[p.subject()]; load != nil && load.Source == p.Source {
				requests[i] = load.eventsAt(p)
			}
		}

		ratios := areRatios(group, requests)
		whole := !slices.ContainsFunc(group, func(p *Prepared) bool { return slices.ContainsFunc(p.Values, isFractional) })
		for i, p := range group {
			if ratios {
				p.Ratio = true
			} else if requests[i] != nil && (p.Rate || whole) {
				p.divideBy(requests[i])
			}
		}
	}
}

// eventsAt returns the number of events that p counts at each time of other, or nil if it has no
// point at one of them.
func (p *Prepared) eventsAt(other *Prepared) []float64 {
	periods := float64(baseline.Interval(p.Times)) / float64(p.period())
	events, at := make([]float64, len(other.Times)), 0
	for i, t := range other.Times {
		for at < len(p.Times)-1 && p.Times[at] < t {
			at++
		}
		if p.Times[at] != t {
			return nil
		}

		events[i] = p.Values[at] * periods
	}
	return events
}

// areRatios reports whether the series of a metric are fractions that mostly correspond to whole
// numbers of requests. A name such as "error_rate" may also mean a number per second.
func areRatios(group []*Prepared, requests [][]float64) bool {
	const rounding = 0.02
	majority := 0
	for i, p := range group {
		if p.Rate || slices.Max(p.Values) > 1 {
			return false
		}

		for j, n := range requests[i] {
			switch failed := p.Values[j] * n; {
			case !isFractional(p.Values[j]):
			case math.Abs(failed-math.Round(failed)) < rounding*min(1, failed):
				majority++
			default:
				majority--
			}
		}
	}
	return majority > 0
}

// divideBy converts a number of errors to a ratio, unless there are more errors than requests.
func (p *Prepared) divideBy(requests []float64) {
	const rounding = 1.001
	ratios := p.eventsAt(p)
	for i, failed := range ratios {
		if failed > requests[i]*rounding {
			return
		}
		if failed > 0 {
			ratios[i] = min(1, failed/requests[i])
		}
	}

	p.Values = ratios
	p.Unit = ""
	p.Rate = false
	p.Ratio = true
}

func isFractional(v float64) bool { return v != math.Trunc(v) }

// ErrorRatios returns the error ratios that cover all operations of a service and have request counts.
// It omits metrics whose meaning is guessed.
func ErrorRatios(prepared []Prepared) (ratios []*evidence.Series) {
	for _, p := range pointers(prepared) {
		isWholeService := p.Kind == symptom.Errors && p.Operation == ""
		isKnown := p.Source == evidence.Spans || !p.Guessed()
		if isWholeService && isKnown && len(p.Counts) > 0 {
			ratios = append(ratios, &p.Series)
		}
	}
	return ratios
}
