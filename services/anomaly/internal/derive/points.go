package derive

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/spanseries"
)

// allInputs lists the names of the stored series from which any series is derived.
var allInputs = slices.Concat(serviceInputs, edgeInputs, []string{logRecords})

// inputs holds the sums of one service, edge or log template in the order of allInputs.
type inputs []spanseries.Windows

// of returns the sums of the stored series with a name from allInputs.
func (in inputs) of(name string) *spanseries.Windows { return &in[slices.Index(allInputs, name)] }

// probability returns the effective sampling probability Σw/Σw² of a window. Multiplying a weighted
// count by it gives the effective sample size (Kish 1965).
func (in inputs) probability(rate Key, time int64) float64 {
	name := spanseries.RequestVariance
	if rate.IsEdge() {
		name = spanseries.EdgeVariance
	}

	count, variance := in.of(definitions[rate.Name].input).At(time).Count, in.of(name).At(time).Count
	if count <= 0 || variance <= 0 {
		return 1
	}
	return count / (count + variance)
}

// points computes a series of the service, edge or template with the given rate.
func (in inputs) points(name string, d definition, rate Key) []detect.Point {
	windows := *in.of(d.input)
	points := make([]detect.Point, 0, len(windows))
	for i := range windows {
		value, count := d.measure(&windows[i].Totals)
		if count <= 0 {
			continue
		}

		p := in.probability(rate, windows[i].Time)
		point := detect.Point{At: windows[i].Time * int64(time.Millisecond), Value: value, Weight: count * p}
		if name == rate.Name {
			point.Exposure = eventtime.Step.Seconds() * p
		}

		points = append(points, point)
	}
	return points
}

// rateKey returns the key of the rate of the service, edge or template of a stored series.
func rateKey(name string, label func(name string) string) Key {
	switch {
	case name == logRecords:
		return Key{Name: LogRate, Service: label(spanseries.Service), Template: label(templateLabel), Severity: label(severityLabel)}
	case slices.Contains(edgeInputs, name):
		return Key{Name: EdgeRate, Service: label(spanseries.Server), Client: label(spanseries.Client)}
	default:
		return Key{Name: ServiceRate, Service: label(spanseries.Service)}
	}
}

// Sums holds the sums of stored series by the rate of their service, edge or log template.
type Sums map[Key]inputs

// Windows returns the windows to which the increments of a stored series must be added. The series
// must be selected by OwnedBy or Inputs. label returns the value of one of its labels.
func (s Sums) Windows(name string, label func(name string) string) *spanseries.Windows {
	rate := rateKey(name, label)
	in := s[rate]
	if in == nil {
		in = make(inputs, len(allInputs))
		s[rate] = in
	}
	return in.of(name)
}

// Series holds points by series, oldest first.
type Series map[Key][]detect.Point

// Compute returns the points of the windows in s. Rates have no points where they are zero. earlier
// holds the time of the last point of each rate before these windows.
func (s Sums) Compute(earlier map[Key]int64) Series {
	return s.compute(func(string) bool { return true }, earlier)
}

// ComputeOnly is like Compute, but may omit the series with other names.
func (s Sums) ComputeOnly(names []string, earlier map[Key]int64) Series {
	needsAll := slices.Contains(names, EdgeFanout) // it is computed from other series
	return s.compute(func(name string) bool { return needsAll || slices.Contains(names, name) }, earlier)
}

func (s Sums) compute(isNeeded func(name string) bool, earlier map[Key]int64) Series {
	out := Series{}
	for name, d := range definitions {
		if d.measure == nil || !isNeeded(name) {
			continue
		}

		for rate, in := range s {
			if points := in.points(name, d, rate); len(points) > 0 {
				out[rate.named(name)] = points
			}
		}
	}

	for rate := range s {
		if rate.Name == EdgeRate {
			out.addFanout(rate, earlier[rate])
		}
	}

	for rate, lastCall := range earlier {
		if rate.Name == EdgeRate && s[rate] == nil {
			out.addFanout(rate, lastCall)
		}
	}
	return out
}

// addFanout divides the rate of an edge by that of its client. lastCall is 0 if there was none.
func (s Series) addFanout(edge Key, lastCall int64) {
	calls, key := s[edge], edge.named(EdgeFanout)
	for _, requests := range s[Key{Name: ServiceRate, Service: edge.Client}] {
		p := detect.Point{At: requests.At, Weight: requests.Weight}
		for ; len(calls) > 0 && calls[0].At <= p.At; calls = calls[1:] {
			if lastCall = calls[0].At; lastCall == p.At {
				p.Value = calls[0].Value / requests.Value
			}
		}
		if lastCall > 0 && p.At-lastCall <= int64(edge.ZeroFill()) {
			s[key] = append(s[key], p)
		}
	}
}

// FillZeros returns the points of a series with the zeros that it has in (after, until]. last is
// the time of its last point up to after, or 0.
func FillZeros(key Key, points []detect.Point, last, after, until int64) (filled []detect.Point) {
	const step = int64(eventtime.Step)
	fill := func(end int64) {
		end = min(end, until, last+int64(key.ZeroFill()))
		for at := max(last, after/step*step) + step; last > 0 && at <= end; at += step {
			filled = append(filled, detect.Point{At: at})
		}
	}

	for _, p := range points {
		fill(p.At - 1)
		filled, last = append(filled, p), p.At
	}
	fill(until)
	return filled
}
