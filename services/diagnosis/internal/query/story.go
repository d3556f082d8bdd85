package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
)

// statedKinds has the kinds of alerts whose statement says more than the headline of any symptom.
var statedKinds = []detect.Kind{detect.StoppedWork, detect.SilentReplica, detect.SkippedCall, detect.MoreCalls, detect.LostContext}

// chartedKinds has the kinds of alerts whose points count failed or slow work.
var chartedKinds = []detect.Kind{detect.Failed, detect.Rejected, detect.Degraded, detect.Slow, detect.FailingWork}

// Story returns what the alerts say about the harm. impact is the sentence that states it.
func (i *Incident) Story(impact string) explain.Story {
	lead, worst := i.Group.Lead(), i.WorstEntry()
	main := cmp.Or(worst, lead)

	story := explain.Story{
		Fault: i.Fault(), OngoingUntil: i.whole().End, Affected: i.Affected(), Harmed: main.ServiceID, Impact: impact,
		Party: partyOf(main), Charts: i.charts(),
	}

	if lead.Variant == detect.Chronic {
		story.Chronic = entryOf(lead).Name()
	}
	if slices.Contains(statedKinds, lead.Kind) {
		story.Title = strings.TrimSuffix(lead.Statement, ".")
	}

	if worst != nil {
		story.Requests = &cohort.Harm{
			Entry: entryOf(worst), Kind: cohort.Kind(worst.Kind),
			Requests: worst.Total.Requests, Harmed: worst.Total.Requests * harmedShare(worst), AddedSeconds: worst.Total.AddedSeconds,
		}
	}

	return story
}

func entryOf(a *alert.Alert) cohort.Entry {
	return cohort.Entry{Entity: a.ServiceID, Operation: a.Name}
}

// partyOf states who has the harm of an alert. It returns "" for the callers of its service.
func partyOf(a *alert.Alert) string {
	service := entity.ServiceName(a.ServiceID)
	isGauge := a.Kind == detect.Backlog || a.Kind == detect.HighCPU || a.Kind == detect.HighMemory

	switch {
	case a.Class == detect.Call && a.Metric == "":
		return "The calls that " + service + " makes."
	case a.IsOfJobs():
		return "The jobs of " + service + "."
	case a.Kind == detect.NewErrorLog, a.IsState(), isGauge:
		return service + " itself. No request is known to be harmed."
	}

	return ""
}

// charts returns the largest failure and the largest slowdown of each owner.
func (i *Incident) charts() (charts []result.Chart) {
	byHarm := func(a, b *alert.Alert) int { return cmp.Compare(b.Total.Excess(), a.Total.Excess()) }

	for _, a := range slices.SortedStableFunc(slices.Values(i.Group), byHarm) {
		series := seriesOf(a)
		isRepeated := func(other result.Chart) bool { return other.Owner == a.OwnerID && other.Series.Signal == series.Signal }

		if slices.Contains(chartedKinds, a.Kind) && len(series.Times) > 0 && !slices.ContainsFunc(charts, isRepeated) {
			charts = append(charts, result.Chart{Owner: a.OwnerID, Series: series, UsualSeconds: a.Total.UsualMean()})
		}
	}

	return charts
}

// seriesOf returns the mean duration in each point of a slow alert, or else the harmed share.
func seriesOf(a *alert.Alert) evidence.Series {
	s := evidence.Series{Entity: a.ServiceID, Operation: a.Name, Source: evidence.Spans, Signal: evidence.Errors, Name: a.Metric}

	if a.Kind == detect.Slow {
		s.Signal = evidence.Latency
	}
	if a.Metric != "" {
		s.Source = evidence.Metrics
	}

	for _, p := range a.Points {
		if value, isKnown := p.Value(a.Kind); isKnown {
			s.Times = append(s.Times, evidence.Time(p.Time))
			s.Values = append(s.Values, value)
		}
	}

	return s
}
