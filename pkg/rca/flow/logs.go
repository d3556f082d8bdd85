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
	templates := map[[2]string]*evidence.Template{}
	for i := range s.Templates {
		if t := &s.Templates[i]; isProblem(t) {
			templates[[2]string{t.Entity, t.ID}] = t
		}
	}
	windows := logWindows(s, w)
	if windows.before == 0 || windows.during == 0 {
		return nil
	}
	activity := activityOf(s, w)
	for i := range s.Series {
		series := &s.Series[i]
		if t := templates[[2]string{series.Entity, series.Name}]; t != nil && series.Signal == evidence.LogRecords {
			observations = append(observations, observeTemplate(series, t, w, windows, activity[t.Entity]))
		}
	}
	return observations
}

// totals has a sum for the baseline and one for the fault.
type totals struct{ before, during float64 }

func (s *totals) add(w symptom.Window, t evidence.Time, v float64) {
	if w.Fault.Contains(t) {
		s.during += v
	} else if inBaseline(w, t) {
		s.before += v
	}
}

func (s totals) plus(w symptom.Window, times []evidence.Time, values []float64) totals {
	for i, v := range values {
		s.add(w, times[i], v)
	}
	return s
}

func (s totals) faultShare() float64 { return s.during / (s.before + s.during) }

// logWindows counts the windows in which logs could have been recorded. Windows with only spans count,
// because some systems log nothing but errors.
func logWindows(s *evidence.Snapshot, w symptom.Window) (windows totals) {
	var times []evidence.Time
	for i := range s.Series {
		if series := &s.Series[i]; series.Signal == evidence.Items && series.Source != evidence.Metrics {
			times = append(times, series.Times...)
		}
	}
	slices.Sort(times)
	for _, t := range slices.Compact(times) {
		windows.add(w, t, 1)
	}
	return windows
}

// activityOf sums the span rates of each entity.
func activityOf(s *evidence.Snapshot, w symptom.Window) map[string]totals {
	activity := map[string]totals{}
	for i := range s.Series {
		if series := &s.Series[i]; series.Signal == evidence.Items && series.Source == evidence.Spans {
			activity[series.Entity] = activity[series.Entity].plus(w, series.Times, series.Values)
		}
	}
	return activity
}

// observeTemplate compares two Poisson rates with the conditional binomial test (Przyborowski and
// Wilenski, Biometrika 31, 1940). The rate must grow relative to both time and traffic.
func observeTemplate(s *evidence.Series, t *evidence.Template, w symptom.Window, windows, activity totals) symptom.Observation {
	rates, records := totals{}.plus(w, s.Times, s.Values), totals{}.plus(w, s.Times, s.Counts)
	o := symptom.Observation{
		Kind: symptom.ErrorLogs, Entity: t.Entity, Series: s, Template: t, Unit: "1/s",
		Before: rates.before / windows.before, During: rates.during / windows.during,
	}
	o.Statement = fmt.Sprintf("%s logs %s %.1f times per minute, compared with %.1f before.", nameOf(t.Entity), quote(t.Text), 60*o.During, 60*o.Before)
	share := windows.faultShare()
	if activity.during > 0 {
		share = max(share, activity.faultShare())
	}
	if records.during < minTrials || records.during*(1-share) <= minGrowth*records.before*share {
		return o
	}
	expected := (records.before + 0.5) * share / (1 - share)
	first, _ := s.Bounds(w.Fault)
	o.Strength = strengthOf(-math.Log10(mathext.RegIncBeta(records.during, records.before+1, share)))
	o.Score = max(0, records.during-expected) / math.Sqrt(expected+1)
	o.Onset, o.ErrorText = s.Times[first], exampleOf(t)
	return o
}
