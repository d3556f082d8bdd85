package collect

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

// startAlignment rounds the start of a read, so that a sliding range reuses its cached history.
const startAlignment = 5 * time.Minute

// seriesSet holds the series of one source up to a time.
type seriesSet struct {
	byID      map[uint64]snapshot.Series
	end       evidence.Time
	selection uint64
	warnings  []string
}

func (c *collection) readSeries(ctx context.Context) error {
	stateMetrics, err := c.stateMetrics(ctx)
	if err != nil {
		return err
	}

	for _, source := range []evidencev1.Source{evidencev1.Source_SOURCE_SPANS, evidencev1.Source_SOURCE_METRICS, evidencev1.Source_SOURCE_LOGS} {
		aligned := evidence.Range{Start: floor(c.Range.Start, startAlignment), End: c.Range.End}
		requests := []*evidencev1.ReadSeriesRequest{{Source: source, Range: toProto(aligned), History: !c.OnlySeries, Services: c.Services, Exclusive: c.OnlySeries}}
		for _, r := range union(slices.Clone(c.Baselines)) {
			requests = append(requests, &evidencev1.ReadSeriesRequest{Source: source, Range: toProto(r), Services: c.Services, Exclusive: c.OnlySeries})
		}

		byID := map[uint64]snapshot.Series{}
		for _, req := range requests {
			if source == evidencev1.Source_SOURCE_METRICS {
				req.StateMetrics = stateMetrics
			}

			set, err := c.cachedSeries(ctx, req)
			if err != nil {
				return err
			}

			for id, s := range set.byID {
				byID[id] = s.Overlay(byID[id])
			}

			c.input.Warnings = append(c.input.Warnings, set.warnings...)
		}

		for _, id := range slices.Sorted(maps.Keys(byID)) {
			c.input.Series = append(c.input.Series, byID[id])
		}
	}
	return nil
}

// stateMetrics returns the names of the tenant's metrics that bad states depend on. The anomaly service
// cannot select them, because it does not have the users' tables.
func (c *collection) stateMetrics(ctx context.Context) ([]string, error) {
	out, err := call(ctx, "list metrics", c.clients.Series.ListMetrics, &evidencev1.ListMetricsRequest{})
	if err != nil {
		return nil, err
	}

	var names []string
	for _, m := range out.GetMetrics() {
		names = append(names, m.GetName())
	}
	return c.metrics.StateMetrics(names), nil
}

// cachedSeries returns the result of req, reading only the points after the first change.
func (c *collection) cachedSeries(ctx context.Context, req *evidencev1.ReadSeriesRequest) (seriesSet, error) {
	r := fromProto(req.GetRange())
	key := cacheKey{c.tenant, req.GetSource().String(), r.Start}
	if req.GetHistory() {
		key.kind += " with history"
	}
	if req.GetExclusive() {
		key.kind += " of " + strings.Join(req.GetServices(), ",")
	}

	entry := c.cache.get(key)
	set, _ := entry.value.(seriesSet)
	valid := c.unchangedUntil(req.GetSource(), evidence.Range{End: min(set.end, r.End)}, entry.revision)
	if valid < r.End || set.end != r.End || set.selection != 0 {
		if valid > r.Start {
			req.After = int64(valid) - 1 // a point just after valid is stored at that millisecond
		}
		var err error
		if set, err = c.refreshSeries(ctx, req, set); err != nil {
			return set, err
		}
	}

	sizeBytes := 0
	for _, s := range set.byID {
		sizeBytes += s.SizeBytes()
	}
	c.cache.put(entry, set, sizeBytes, c.updates.GetRevision())
	return set, nil
}

// refreshSeries returns the points of old up to req.After, followed by the stored ones.
func (c *collection) refreshSeries(ctx context.Context, req *evidencev1.ReadSeriesRequest, old seriesSet) (seriesSet, error) {
	out, err := call(ctx, "read series", c.clients.Series.ReadSeries, req)
	if err != nil {
		return seriesSet{}, err
	}
	if req.GetAfter() != 0 && out.GetSelection() != old.selection {
		req.After = 0
		return c.refreshSeries(ctx, req, old) // only its meanings remain
	}

	capacity := len(old.byID)
	if capacity == 0 {
		capacity = len(out.GetSeries())
	}

	byID := make(map[uint64]snapshot.Series, capacity)
	for id, s := range old.byID {
		s = s.Until(evidence.Time(req.GetAfter()))
		if len(s.Times) > 0 {
			byID[id] = s
		}
	}

	for _, s := range out.GetSeries() {
		series := snapshot.NewSeries(req.GetSource(), s).Overlay(byID[s.GetId()])
		series.Meaning = old.byID[s.GetId()].Meaning
		if series.Meaning == nil && series.Signal == "" {
			series.Meaning = series.Resolve(c.metrics)
		}

		byID[s.GetId()] = series
	}
	return seriesSet{byID, evidence.Time(req.GetRange().GetEnd()), out.GetSelection(), out.GetWarnings()}, nil
}
