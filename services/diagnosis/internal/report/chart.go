package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// A chart has up to this many points from before and during the fault.
const baselinePoints, faultPoints = 60, 60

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

func metricTitle(s *evidence.Series) string {
	if s.Rate {
		return "rate of " + s.Name
	}

	return s.Name
}

func chartUnit(s *evidence.Series) string {
	switch s.Signal {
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
