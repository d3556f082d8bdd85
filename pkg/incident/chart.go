package incident

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
)

const (
	// maxOwners limits the parts of a chart.
	maxOwners = 5
	// usualTail is the share of the points before the harm on each side of the usual range.
	usualTail = 0.025
	// minUsualPoints is the number of such points from which a chart has a usual range. A long alert merges its points.
	minUsualPoints = 6
)

// Chart shows the mean latency of a slow operation, and otherwise the share of its requests that is harmed.
type Chart struct {
	// Unit is "s" or "1".
	Title, Unit string
	// Usual is the value that the profile expects.
	Usual float64
	// UsualLow and UsualHigh bound about 95% of the points before the harm. They are equal if those points are too few or do not vary.
	UsualLow, UsualHigh float64
	Points              []ChartPoint
}

// ChartPoint is the value of the time up to Time, in Unix milliseconds.
type ChartPoint struct {
	Time  int64
	Value float64
	// Owners has the parts of Value that are charged to each entity, without zeros.
	Owners map[string]float64
}

// Chart returns the chart of the worst harm, or nil if no request shows it.
func (i Impact) Chart() *Chart {
	worst := i.Worst
	if !worst.CountsRequests() || len(worst.Main.Points) == 0 {
		return nil
	}

	owners := i.byOwner()
	slices.SortStableFunc(owners, func(a, b *Harm) int { return cmp.Compare(b.Total.Excess(), a.Total.Excess()) })

	chart := &Chart{Title: worst.Title(), Unit: worst.Unit(), Usual: worst.Usual()}
	chart.UsualLow, chart.UsualHigh = worst.usualRange()

	for _, p := range worst.Main.Points {
		value, ok := p.Value(worst.Kind)
		if !ok {
			continue
		}

		point := ChartPoint{Time: p.Time, Value: value, Owners: map[string]float64{}}

		for _, h := range owners[:min(len(owners), maxOwners)] {
			part := h.chargedAt(p.Time)
			if part <= 0 {
				continue
			}

			// The latency includes the parts of all owners.
			if h != worst && h.Kind != detect.Slow {
				point.Value = min(1, point.Value+part)
			}

			point.Owners[h.OwnerID] = min(part, point.Value)
		}

		chart.Points = append(chart.Points, point)
	}

	return chart
}

// usualRange returns Chart.UsualLow and Chart.UsualHigh. The range includes the usual value.
func (h *Harm) usualRange() (low, high float64) {
	var values []float64

	for _, p := range h.Main.Points {
		if value, ok := p.Value(h.Kind); ok && p.Time <= h.Main.Start {
			values = append(values, value)
		}
	}

	usual := h.Usual()
	if len(values) < minUsualPoints {
		return usual, usual
	}

	slices.Sort(values)
	tail := int(usualTail * float64(len(values)))

	return min(usual, values[tail]), max(usual, values[len(values)-1-tail])
}

// chargedAt returns the part of the value at a time that is charged to the owner.
func (h *Harm) chargedAt(at int64) float64 {
	points := h.Main.Points

	i, isExact := slices.BinarySearchFunc(points, at, func(p alert.Point, at int64) int { return cmp.Compare(p.Time, at) })

	switch {
	case i == len(points), i == 0 && !isExact:
		return 0
	case h.Kind == detect.Slow:
		return points[i].AddedSeconds / max(1, points[i].Timed)
	}

	return points[i].Share()
}

// Title names the series of the harm, as in "web (POST /checkout): errors".
func (h *Harm) Title() string {
	switch {
	case h.Kind == detect.Slow:
		return h.Name() + ": latency"
	case h.Kind == detect.Failed:
		return h.Name() + ": errors"
	}

	return h.Name() + ": " + strings.ReplaceAll(string(h.Kind), "_", " ")
}

// Unit returns the UCUM unit of the series of the harm.
func (h *Harm) Unit() string {
	if h.Kind == detect.Slow {
		return "s"
	}

	return "1"
}

// Usual returns the value of the series of the harm that the profile expects.
func (h *Harm) Usual() float64 {
	t := h.Main.Total
	expected := detect.Tally{Requests: t.Requests, Harmed: t.Expected, Timed: t.Timed, Seconds: t.UsualSeconds}
	usual, _ := expected.Value(h.Kind)

	return usual
}
