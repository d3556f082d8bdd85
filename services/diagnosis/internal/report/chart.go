package report

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// A chart has up to this many points from before and during the fault.
const baselinePoints, faultPoints = 60, 60

// chart returns the points of s up to the end of the fault. It averages adjacent points if the fault
// has too many.
func chart(s *evidence.Series, fault evidence.Range) *diagnosisv1.Chart {
	from, to := s.Bounds(fault)
	if to == 0 {
		return nil
	}
	stride := max(1, (to-from+faultPoints-1)/faultPoints)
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

func chartTitle(s *evidence.Series) string {
	subject := entity.ServiceName(s.Entity)
	if s.Peer != "" {
		subject += " → " + entity.ServiceName(s.Peer)
	}
	if detail := strings.TrimSpace(s.Instance + " " + s.Operation); detail != "" {
		subject += " (" + detail + ")"
	}
	if s.Signal == evidence.Items {
		return subject + ": " + string(s.Source) + " received"
	}
	return subject + ": " + cmp.Or(words(s.Signal), s.Name)
}

func chartUnit(s *evidence.Series) string {
	switch s.Signal {
	case evidence.Requests, evidence.LogRecords, evidence.Items:
		return "1/s"
	case evidence.Errors, evidence.OwnErrors, evidence.ConnectErrors:
		return "1"
	}
	return s.Unit
}
