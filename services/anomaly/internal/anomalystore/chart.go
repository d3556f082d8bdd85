package anomalystore

import (
	"math"
	"slices"
	"time"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// maxChartPoints is the length above which a chart is downsampled.
const maxChartPoints = 400

// Chart holds the points around an anomaly, oldest first.
type Chart []*anomalyv1.ChartPoint

// Extend returns the points of c that precede newer, followed by newer. It modifies neither.
func (c Chart) Extend(newer Chart) Chart {
	if len(newer) == 0 {
		return c
	}

	n, _ := slices.BinarySearchFunc(c, timeOf(newer[0]), func(p *anomalyv1.ChartPoint, t time.Time) int { return timeOf(p).Compare(t) })
	return slices.Concat(c[:n], newer).downsample()
}

// downsample reduces a long chart to its first point and the point that deviates most in each of
// maxChartPoints/2 equal intervals.
func (c Chart) downsample() Chart {
	if len(c) <= maxChartPoints {
		return c
	}

	first := timeOf(c[0])
	width := timeOf(c[len(c)-1]).Sub(first)/(maxChartPoints/2) + 1
	out := Chart{c[0], c[1]}
	for _, p := range c[2:] {
		if last := out[len(out)-1]; timeOf(p).Sub(first)/width != timeOf(last).Sub(first)/width {
			out = append(out, p)
		} else if deviation(p) > deviation(last) {
			out[len(out)-1] = p
		}
	}
	return out
}

func timeOf(p *anomalyv1.ChartPoint) time.Time { return p.GetTime().AsTime() }

func deviation(p *anomalyv1.ChartPoint) float64 {
	if p.GetBand() == nil {
		return 0
	}
	return math.Abs(p.GetValue() - p.GetBand().GetExpected())
}
