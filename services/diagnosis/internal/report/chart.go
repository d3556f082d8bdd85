package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// A chart has up to this many points from before and during the fault.
const baselinePoints, faultPoints = 60, 60

// maxOwners limits the parts of the chart of the impact.
const maxOwners = 5

// recoveryTime is how long the chart of the impact continues after the last symptom.
const recoveryTime = 3 * time.Minute

// converter holds what the charts of one diagnosis have in common.
type converter struct {
	// fault excludes windows that are still being written.
	fault evidence.Range
	// windows has the sorted ends of the windows in which any service had spans or logs.
	windows []evidence.Time
}

func newConverter(s *evidence.Snapshot, fault evidence.Range) converter {
	if fault.Contains(s.Complete) {
		fault.End = s.Complete
	}

	windows := map[evidence.Time]bool{}
	for i := range s.Series {
		if isEventRate(&s.Series[i]) {
			for _, t := range s.Series[i].Times {
				windows[t] = true
			}
		}
	}
	return converter{fault, slices.Sorted(maps.Keys(windows))}
}

// isEventRate reports whether a missing point of s means 0.
func isEventRate(s *evidence.Series) bool {
	if s.Source == evidence.Metrics {
		return false
	}
	return s.Signal == evidence.Requests || s.Signal == evidence.LogRecords || s.Signal == evidence.Items
}

func (v converter) withZeros(s *evidence.Series) *evidence.Series {
	filled := *s
	filled.Times, filled.Values = v.windows, make([]float64, len(v.windows))
	for i, t := range v.windows {
		if at, ok := slices.BinarySearch(s.Times, t); ok {
			filled.Values[i] = s.Values[at]
		}
	}
	return &filled
}

// chart returns the points of s up to the end of the fault. It averages adjacent points if the fault
// has too many.
func (v converter) chart(s *evidence.Series) *diagnosisv1.Chart {
	if isEventRate(s) {
		s = v.withZeros(s)
	}

	from, to := s.Bounds(v.fault)
	if to == 0 {
		return nil
	}

	stride := windowsPerPoint(to - from)
	out := &diagnosisv1.Chart{Title: text(chartTitle(s)), Unit: chartUnit(s)}
	for i := from - stride*min(baselinePoints, from/stride); i < to; i += stride {
		end, mean := min(i+stride, to), 0.0
		for _, v := range s.Values[i:end] {
			mean += v / float64(end-i)
		}

		out.Points = append(out.Points, &diagnosisv1.ChartPoint{Time: timestamp(s.Times[end-1]), Value: mean})
	}
	return out
}

// windowsPerPoint returns the number of adjacent windows that a chart averages.
func windowsPerPoint(faultWindows int) int { return max(1, (faultWindows+faultPoints-1)/faultPoints) }

// impactChart returns the chart of the harm of an incident, or nil.
func impactChart(s *evidence.Snapshot, in rca.Incident) *diagnosisv1.Chart {
	harm := in.Impact.Series
	if harm == nil {
		harm = symptomSeries(s, in)
	}
	if harm == nil {
		return nil
	}

	v := newConverter(s, evidence.Range{Start: in.Window.Fault.Start, End: in.Window.Fault.End.Add(recoveryTime)})

	out := v.chart(harm)
	if out == nil {
		return nil
	}

	if worst := in.Impact.Worst; worst != nil && in.Impact.Series != nil {
		v.addOwners(out, worst.SeriesByOwner())

		if worst.Normal != nil {
			v.setUsual(out, harm, worst)
			return out
		}
	}

	var sum, n float64
	for _, p := range out.GetPoints() {
		if in.Window.InBaseline(evidence.TimeOf(p.GetTime().AsTime())) {
			sum += p.GetValue()
			n++
		}
	}
	if n > 0 {
		out.Baseline = proto.Float64(sum / n)
	}
	return out
}

// addOwners adds the largest parts of a chart to its points. Each part has the times of the chart's series.
func (v converter) addOwners(chart *diagnosisv1.Chart, parts map[string]*evidence.Series) {
	sums := map[string]float64{}
	for id, part := range parts {
		from, to := part.Bounds(v.fault)
		for _, value := range part.Values[from:to] {
			sums[id] += value
		}
	}

	owners := slices.Sorted(maps.Keys(parts))
	slices.SortStableFunc(owners, func(a, b string) int { return cmp.Compare(sums[b], sums[a]) })

	for _, id := range owners[:min(len(owners), maxOwners)] {
		for i, p := range v.chart(parts[id]).GetPoints() {
			if p.GetValue() <= 0 {
				continue
			}

			point := chart.GetPoints()[i]
			if point.GetOwners() == nil {
				point.Owners = map[string]float64{}
			}

			point.Owners[id] = p.GetValue()
		}
	}
}

// symptomSeries returns a series that shows an incident without harmed requests: the main evidence for
// its cause, or the rate of the telemetry that was lost. It may return nil.
func symptomSeries(s *evidence.Snapshot, in rca.Incident) *evidence.Series {
	if len(in.Diagnosis.Causes) > 0 {
		for _, o := range in.Diagnosis.Causes[0].Evidence {
			if o.Series != nil {
				return o.Series
			}
		}
	}

	for i, items := range s.Series {
		if in.TelemetryLost && items.Signal == evidence.Items && slices.Contains(in.Impact.Entities, items.Entity) {
			return &s.Series[i]
		}
	}
	return nil
}

// ContinueChart adds the later points of the impact chart of found to that of i, if both show the same
// series. It keeps the usual range and the earlier points, which the snapshot of a long incident no longer has.
func ContinueChart(i, found *diagnosisv1.Incident) {
	chart, later := i.GetImpact().GetChart(), found.GetImpact().GetChart()
	if chart == nil || chart.GetTitle() != later.GetTitle() {
		return
	}

	for _, p := range later.GetPoints() {
		if p.GetTime().AsTime().After(chart.GetPoints()[len(chart.GetPoints())-1].GetTime().AsTime()) {
			chart.Points = append(chart.Points, p)
		}
	}
	// Removing the point with the closest neighbors keeps both ends and evens out the spacing.
	for len(chart.GetPoints()) > baselinePoints+faultPoints {
		points, closest := chart.GetPoints(), 1
		span := func(n int) time.Duration { return points[n+1].GetTime().AsTime().Sub(points[n-1].GetTime().AsTime()) }
		for n := 2; n < len(points)-1; n++ {
			if span(n) < span(closest) {
				closest = n
			}
		}

		chart.Points = slices.Delete(points, closest, closest+1)
	}
}

func chartTitle(s *evidence.Series) string {
	subject := entity.ServiceName(s.Entity)
	if s.Peer != "" {
		subject += " → " + entity.ServiceName(s.Peer)
	}
	if detail := strings.TrimSpace(s.Instance + " " + s.Operation); detail != "" {
		subject += " (" + detail + ")"
	}

	switch s.Signal {
	case evidence.OwnErrors:
		return subject + ": internal error rate"
	case evidence.Items:
		return subject + ": " + string(s.Source) + " received"
	}
	if signal := words(s.Signal); signal != "" {
		return subject + ": " + signal
	}
	return subject + ": " + metricTitle(s)
}

// metricTitle returns the name of a metric, with the quantity that s has if that was computed from it.
func metricTitle(s *evidence.Series) string {
	switch {
	case s.Derived == evidence.Errors:
		return "error ratio from " + s.Name
	case s.Rate:
		return "rate of " + s.Name
	}
	return s.Name
}

func chartUnit(s *evidence.Series) string {
	switch cmp.Or(s.Signal, s.Derived) {
	case evidence.Requests, evidence.LogRecords, evidence.Items:
		return "1/s"
	case evidence.Errors, evidence.OwnErrors:
		return "1"
	}

	// The rate of a counter has the unit of the counter.
	if s.Rate && !strings.HasSuffix(s.Unit, "/s") {
		return cmp.Or(s.Unit, "1") + "/s"
	}
	return s.Unit
}
