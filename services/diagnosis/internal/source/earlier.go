package source

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

const (
	day = 24 * time.Hour
	// maxLookback limits how much of an incident before the range of its snapshot is compared.
	maxLookback = 6 * time.Hour
	// maxStep is the longest sampling interval for which earlier days are read with enough lead.
	maxStep = time.Hour
)

// Earlier returns the series of the entities of the incidents at the same time on earlier days, for
// Snapshot.Earlier. It returns nil if too few of those days have telemetry. coverage has the ranges
// in which the tenant has any.
func (s *Source) Earlier(ctx context.Context, snapshot *evidence.Snapshot, incidents []rca.Incident, coverage []evidence.Range) ([]evidence.Earlier, error) {
	r, services := scope(snapshot, incidents)
	shifted := func(lag time.Duration) evidence.Range {
		return evidence.Range{Start: r.Start.Add(-lag), End: r.End.Add(-lag)}
	}
	// Four days reach across a weekend. The others show weekly jobs.
	lags := []time.Duration{day, 2 * day, 3 * day, 4 * day, 7 * day, 14 * day}
	lags = slices.DeleteFunc(lags, func(lag time.Duration) bool { return !slices.ContainsFunc(coverage, shifted(lag).Overlaps) })
	if len(services) == 0 || len(lags) < episode.MinRepetitions {
		return nil, nil
	}
	var days []evidence.Earlier
	for _, lag := range lags {
		e, err := s.Collect(ctx, collect.Request{Range: shifted(lag), Services: services, OnlySeries: true})
		if err != nil {
			return nil, err
		}
		days = append(days, evidence.Earlier{Lag: lag, Range: e.Range, Entities: e.Entities, Series: e.Series, Templates: e.Templates})
	}
	return days, nil
}

// scope returns the time and the sorted entities that a comparison of the incidents needs. Incidents
// that consist of bad states are never usual.
func scope(s *evidence.Snapshot, incidents []rca.Incident) (r evidence.Range, services []string) {
	r = evidence.Range{Start: s.Range.End, End: s.Range.Start}
	for _, i := range incidents {
		if len(i.Window.Baseline) == 0 {
			continue
		}
		r.Start = min(r.Start, max(i.Window.Fault.Start, s.Range.Start.Add(-maxLookback)))
		r.End = max(r.End, i.Window.Fault.End)
		services = append(services, i.Impact.Entities...)
	}
	services = slices.Compact(slices.Sorted(slices.Values(services)))
	var step time.Duration
	for i := range s.Series {
		if series := &s.Series[i]; series.Source == evidence.Metrics && slices.Contains(services, series.Entity) {
			step = max(step, min(maxStep, baseline.Interval(series.Times)))
		}
	}
	return evidence.Range{Start: r.Start.Add(-baseline.Lead(step)), End: r.End.Add(max(baseline.Jitter, step))}, services
}
