package flow

import (
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// observeErrorLogs tests the rates of warning and error templates, which include the records that
// belong to no trace.
func observeErrorLogs(s *evidence.Snapshot, w symptom.Window) (observations []symptom.Observation) {
	// Windows with only spans count, because some systems log nothing but errors.
	times := evidence.Union(s.Windows("", evidence.Spans), s.Windows("", evidence.Logs))
	traffic := map[string]totals{}
	rates := map[[2]string]*evidence.Series{}
	for i := range s.Series {
		series := &s.Series[i]
		if series.Signal == evidence.LogRecords {
			rates[[2]string{series.Entity, series.Name}] = series
		}
		if series.Signal == evidence.Items && series.Source == evidence.Spans {
			traffic[series.Entity] = traffic[series.Entity].plus(w, series.Times, series.Values)
		}
	}

	windows := totals{}.plus(w, times, slices.Repeat([]float64{1}, len(times)))
	if windows.before == 0 || windows.during == 0 {
		return nil
	}

	for i := range s.Templates {
		t := &s.Templates[i]
		if rate := rates[[2]string{t.Entity, t.ID}]; rate != nil && isProblem(t) {
			observations = append(observations, observeTemplate(rate, t, w, windows, traffic[t.Entity]))
		}
	}
	return observations
}

// totals has a sum for the baseline and one for the fault.
type totals struct{ before, during float64 }

func (s totals) plus(w symptom.Window, times []evidence.Time, values []float64) totals {
	for i, v := range values {
		if w.Fault.Contains(times[i]) {
			s.during += v
		} else if inBaseline(w, times[i]) {
			s.before += v
		}
	}
	return s
}

func (s totals) faultShare() float64 { return s.during / (s.before + s.during) }

// observeTemplate compares two Poisson rates with the conditional binomial test (Przyborowski and
// Wilenski, Biometrika 31, 1940). The rate must grow relative to both time and traffic.
func observeTemplate(s *evidence.Series, t *evidence.Template, w symptom.Window, windows, traffic totals) symptom.Observation {
	rates, records := totals{}.plus(w, s.Times, s.Values), totals{}.plus(w, s.Times, s.Counts)
	o := symptom.Observation{
		Kind: symptom.ErrorLogs, Entity: t.Entity, Series: s, Template: t, Unit: "1/s",
		Before: rates.before / windows.before, During: rates.during / windows.during,
	}
	o.Statement = fmt.Sprintf("%s logs %s %.1f times per minute, compared with %.1f before.", nameOf(t.Entity), quote(t.Text), 60*o.During, 60*o.Before)
	share := windows.faultShare()
	if traffic.during > 0 {
		share = max(share, traffic.faultShare())
	}
	if records.during < minTrials || records.during*(1-share) <= minGrowth*records.before*share {
		return o
	}

	expected := (records.before + jeffreysPrior) * share / (1 - share)
	first, _ := s.Bounds(w.Fault)
	o.Strength = strengthOf(-math.Log10(mathext.RegIncBeta(records.during, records.before+1, share)))
	o.Score = max(0, records.during-expected) / math.Sqrt(expected+1)
	o.Onset, o.ErrorText = s.Times[first], exampleOf(t)
	return o
}
