package source

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

const (
	day = 24 * time.Hour
	// maxLookback limits how much of an incident before the range of its snapshot is compared, and how
	// long after its onset its symptoms may have begun.
	maxLookback = 30 * time.Minute
	// maxStep is the longest sampling interval for which earlier days are read with enough lead.
	maxStep = time.Hour
)

// Earlier returns the series of the entities of some runs at the same time on earlier days, for
// Snapshot.Earlier. It returns nil if too few of those days have telemetry. coverage has the ranges
// in which the tenant has any.
func (s *Source) Earlier(ctx context.Context, snapshot *evidence.Snapshot, runs []rca.Run, coverage []evidence.Range) ([]evidence.Earlier, error) {
	today := scope(snapshot, runs)

	// Four days reach across a weekend. The others show weekly jobs.
	var lags []time.Duration
	for _, lag := range []time.Duration{day, 2 * day, 3 * day, 4 * day, 7 * day, 14 * day} {
		if slices.ContainsFunc(coverage, shift(today.Range, lag).Overlaps) {
			lags = append(lags, lag)
		}
	}
	if len(today.Services) == 0 || len(lags) < baseline.MinRepetitions {
		return nil, nil
	}

	var days []evidence.Earlier
	for _, lag := range lags {
		req := collect.Request{Range: shift(today.Range, lag), Services: today.Services}
		for _, onset := range today.Baselines {
			req.Baselines = append(req.Baselines, shift(onset, lag))
		}

		e, err := s.Series(ctx, req)
		if err != nil {
			return nil, err
		}

		days = append(days, evidence.Earlier{Lag: lag, Range: e.Range, Entities: e.Entities, Series: e.Series})
	}
	return days, nil
}

func shift(r evidence.Range, lag time.Duration) evidence.Range {
	return evidence.Range{Start: r.Start.Add(-lag), End: r.End.Add(-lag)}
}

// scope returns the times and the sorted entities that a comparison of the incidents needs. Incidents
// that consist of bad states are never usual, and detection remembers the earlier days of the request ledger.
func scope(s *evidence.Snapshot, runs []rca.Run) (req collect.Request) {
	var compared []incident.Incident
	for _, i := range runs {
		if len(i.Window.Baseline) > 0 && !isAlert(i.Incident) {
			compared = append(compared, i.Incident)
			req.Services = append(req.Services, i.Impact.Entities...)
		}
	}

	req.Services = slices.Compact(slices.Sorted(slices.Values(req.Services)))

	var step time.Duration
	for i := range s.Series {
		if series := &s.Series[i]; series.Source == evidence.Metrics && slices.Contains(req.Services, series.Entity) {
			step = max(step, min(maxStep, baseline.Interval(series.Times)))
		}
	}

	widened := func(r evidence.Range) evidence.Range {
		return evidence.Range{Start: r.Start.Add(-baseline.Lead(step)), End: r.End.Add(max(baseline.Jitter, step))}
	}

	r := evidence.Range{Start: s.Range.End, End: s.Range.Start}
	oldest := s.Range.Start.Add(-max(maxLookback, baseline.MinPoints*step))
	for _, i := range compared {
		onset := i.Window.Fault.Start
		r.Start = min(r.Start, max(onset, oldest))
		r.End = max(r.End, i.Window.Fault.End)
		if onset < oldest {
			req.Baselines = append(req.Baselines, widened(evidence.Range{Start: onset, End: onset.Add(maxLookback)}))
		}
	}

	req.Range = widened(r)
	return req
}

// isAlert reports whether the profiles of its operations have shown the harm of an incident.
func isAlert(i incident.Incident) bool {
	return slices.ContainsFunc(i.Episodes, func(e incident.Episode) bool { return e.Harm != "" })
}
