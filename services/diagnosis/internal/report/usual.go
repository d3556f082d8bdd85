package report

import (
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// setUsual sets the baseline and the usual range of the chart of s, which is the series of a harm with a profile.
func (v converter) setUsual(chart *diagnosisv1.Chart, s *evidence.Series, h *harm.Harm) {
	usual := h.UsualRange(v.requestsPerPoint(s), harm.AllCharges(h.Entry))

	chart.Baseline = &usual.Mean
	if usual.High > usual.Low {
		chart.UsualRange = &diagnosisv1.UsualRange{Low: usual.Low, High: usual.High}
	}
}

// requestsPerPoint returns the typical number of requests in a point of the chart of s, before the fault if
// possible. It uses the harmonic mean, because the variance of a window is inversely proportional to its requests.
func (v converter) requestsPerPoint(s *evidence.Series) float64 {
	from, to := s.Bounds(v.fault)

	counts := s.Counts[:from]
	if from == 0 {
		counts = s.Counts[:to]
	}
	return max(1, stat.HarmonicMean(counts, nil)*float64(windowsPerPoint(to-from)))
}
