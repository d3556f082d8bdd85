package series

import (
	"math"
	"slices"
)

// deriveErrorRatios converts the error metrics that can be related to the traffic of their entity to
// ratios, which are comparable between entities and do not depend on load.
func deriveErrorRatios(prepared []Prepared) {
	traffic := trafficBySubject(prepared)
	for _, p := range pointers(prepared) {
		load := traffic[p.subject()]
		if p.Class != Errors || p.Ratio || load == nil || load.Source != p.Source || len(p.Counts) > 0 {
			continue
		}
		requests, ok := load.eventsAt(p)
		switch {
		case !ok:
		case !p.Rate && isRatioOf(p.Values, requests):
			p.Ratio = true
		case p.Rate || p.period() == interval(p.Times) && !slices.ContainsFunc(p.Values, isFractional):
			p.divideBy(requests)
		}
	}
}

// eventsAt returns the number of events that p counts at each time of other, or false if it has no
// point at one of them.
func (p *Prepared) eventsAt(other *Prepared) ([]float64, bool) {
	periods := float64(interval(p.Times)) / float64(p.period())
	events, at := make([]float64, len(other.Times)), 0
	for i, t := range other.Times {
		for at < len(p.Times)-1 && p.Times[at] < t {
			at++
		}
		if p.Times[at] != t {
			return nil, false
		}
		events[i] = p.Values[at] * periods
	}
	return events, true
}

// isRatioOf reports whether values are fractions that correspond to whole numbers of requests. A name
// such as "error_rate" does not distinguish a ratio from a number per second.
func isRatioOf(values, requests []float64) bool {
	const rounding = 0.05
	for i, v := range values {
		if failed := v * requests[i]; v > 1 || math.Abs(failed-math.Round(failed)) > rounding*min(1, failed) {
			return false
		}
	}
	return slices.ContainsFunc(values, isFractional)
}

// divideBy converts a number of errors to a ratio, unless there are more errors than requests.
func (p *Prepared) divideBy(requests []float64) {
	const rounding = 1.001
	ratios, _ := p.eventsAt(p)
	for i, failed := range ratios {
		if failed > requests[i]*rounding {
			return
		}
		if failed > 0 {
			ratios[i] = min(1, failed/requests[i])
		}
	}
	p.Values, p.Unit, p.Rate, p.Ratio = ratios, "", false, true
}

func isFractional(v float64) bool { return v != math.Trunc(v) }
