package collect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

// startAlignment rounds the start of a read, so that a sliding range reuses its cached history.
const startAlignment = 5 * time.Minute

// seriesSet holds the result of one request up to a time.
type seriesSet struct {
	series []*snapshot.Series // immutable, and sorted by ID
	end    evidence.Time
	// omitted and exclusive are the services of the request.
	omitted, exclusive []string
	selection          uint64
	warnings           []string
	sizeBytes          int
}

func (s *seriesSet) hasServicesOf(req *evidencev1.ReadSeriesRequest) bool {
	return slices.Equal(s.omitted, req.GetOmittedServices()) && slices.Equal(s.exclusive, exclusiveServices(req))
}

func exclusiveServices(req *evidencev1.ReadSeriesRequest) []string {
	if !req.GetExclusive() {
		return nil
	}
	return req.GetServices()
}

// readSeries sets the series of the input. Without history, it reads only those of the preferred services.
func (c *collection) readSeries(ctx context.Context, withHistory bool) error {
	metrics, err := c.newMetricsRequest(ctx)
	if err != nil {
		return err
	}

	requests := []*evidencev1.ReadSeriesRequest{
		{Source: evidencev1.Source_SOURCE_SPANS, View: evidencev1.SpanView_SPAN_VIEW_SERVICES},
		metrics,
		{Source: evidencev1.Source_SOURCE_LOGS},
	}

	var all []*snapshot.Series

	for _, req := range requests {
		req.Services = c.preferred
		req.OmittedServices = c.Omitted
		req.History = withHistory
		req.Exclusive = !withHistory

		series, err := c.readUntil(ctx, req, c.Range.End)
		if err != nil {
			return err
		}

		all = append(all, series...)
	}

	c.input.Series = make([]snapshot.Series, len(all))

	for i, s := range all {
		c.input.Series[i] = *s
	}
	return nil
}

// newMetricsRequest returns a request that names the metrics that the detectors read. The anomaly service cannot tell
// that, because it does not have the users' tables.
func (c *collection) newMetricsRequest(ctx context.Context) (*evidencev1.ReadSeriesRequest, error) {
	out, err := call(ctx, "list metrics", c.clients.Series.ListMetrics, &evidencev1.ListMetricsRequest{})
	if err != nil {
		return nil, err
	}

	// An empty list would select all metrics.
	req := &evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_METRICS, HealthMetrics: []string{"up"}}

	var names []string

	for _, m := range out.GetMetrics() {
		names = append(names, m.GetName())

		if c.isDetected(m) {
			req.HealthMetrics = append(req.HealthMetrics, m.GetName())
		}
	}

	req.StateMetrics = c.knowledge.Metrics.StateMetrics(names)

	return req, nil
}

// isDetected reports whether a detector may read a metric. The facts of an incident compare all metrics.
func (c *collection) isDetected(m *evidencev1.Metric) bool {
	meaning := c.knowledge.Metrics.Resolve(semantics.Series{Name: m.GetName(), Unit: m.GetUnit(), Distribution: m.GetDistribution()})

	switch {
	case meaning.Exporter != "", meaning.InProgress, strings.HasPrefix(m.GetName(), "otel"): // the last show dropped spans
		return true
	case meaning.Class == semantics.Unknown:
		return meaning.Guessed() && slices.ContainsFunc(m.GetAttributeKeys(), c.knowledge.Metrics.IsQualifier)
	}

	return gauge.IsRead(meaning) && meaning.Scope == ""
}

// readUntil returns the series that req selects in the range up to a time and in the baselines, sorted by ID.
func (c *collection) readUntil(ctx context.Context, req *evidencev1.ReadSeriesRequest, end evidence.Time) ([]*snapshot.Series, error) {
	all, err := c.readSliding(ctx, req, evidence.Range{Start: floor(c.Range.Start, startAlignment), End: end})
	if err != nil {
		return nil, err
	}

	req.History = false

	for _, r := range Union(slices.Clone(c.Baselines)) {
		baseline, err := c.read(ctx, req, r)
		if err != nil {
			return nil, err
		}

		all = overlay(baseline, all)
	}

	return all, nil
}

// readSliding is like read for a range that advances in steps of startAlignment, and so does not return to its
// previous start.
func (c *collection) readSliding(ctx context.Context, req *evidencev1.ReadSeriesRequest, r evidence.Range) ([]*snapshot.Series, error) {
	c.cache.discard(c.seriesKey(req, r.Start.Add(-startAlignment)))

	return c.read(ctx, req, r)
}

// overlay merges two lists that are sorted by ID. Where both have points, it uses those of top.
func overlay(top, base []*snapshot.Series) []*snapshot.Series {
	if len(base) == 0 {
		return top
	}

	merged := make([]*snapshot.Series, 0, max(len(top), len(base)))

	for _, s := range top {
		for len(base) > 0 && base[0].ID < s.ID {
			merged = append(merged, base[0])
			base = base[1:]
		}

		if len(base) > 0 && base[0].ID == s.ID {
			s = new(s.Overlay(*base[0]))
			base = base[1:]
		}

		merged = append(merged, s)
	}
	return append(merged, base...)
}

// seriesKey returns the key of the result of req from a start. Requests for different neighborhoods have the same
// key, so that one replaces its predecessor.
func (c *collection) seriesKey(req *evidencev1.ReadSeriesRequest, start evidence.Time) cacheKey {
	kind := fmt.Sprint(req.GetSource(), req.GetView(), req.GetHistory(), req.GetExclusive())

	return cacheKey{c.tenant, kind, start}
}

// read returns the result of req in r, sorted by ID. It reads only the points after the first change.
func (c *collection) read(ctx context.Context, req *evidencev1.ReadSeriesRequest, r evidence.Range) ([]*snapshot.Series, error) {
	req.Range = toProto(r)
	req.After = 0

	key := c.seriesKey(req, r.Start)
	entry := c.cache.get(key)
	set, _ := entry.value.(seriesSet)

	if !set.hasServicesOf(req) {
		c.cache.discard(key)
		entry = c.cache.get(key)
		set = seriesSet{}
	}

	valid := c.unchangedUntil(req.GetSource(), evidence.Range{End: min(set.end, r.End)}, entry.revision)
	if valid < r.End || set.end != r.End || set.selection != 0 {
		if valid > r.Start {
			req.After = int64(valid) - 1 // a point just after valid is stored at that millisecond
		}

		var err error
		if set, err = c.refreshSeries(ctx, req, set); err != nil {
			return nil, err
		}

		set.sizeBytes = snapshot.ShareColumns(set.series)
	}

	if !c.isIdle() {
		c.cache.put(entry, set, set.sizeBytes, c.updates.GetRevision())
	}

	c.input.Warnings = append(c.input.Warnings, set.warnings...)

	return set.series, nil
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

	kept := make([]*snapshot.Series, 0, len(old.series))
	meanings := map[uint64]*semantics.Meaning{}

	for _, s := range old.series {
		if s.Meaning != nil {
			meanings[s.ID] = s.Meaning
		}
		if earlier := s.Until(evidence.Time(req.GetAfter())); len(earlier.Times) > 0 {
			kept = append(kept, &earlier)
		}
	}

	read := make([]*snapshot.Series, len(out.GetSeries()))

	for i, stored := range out.GetSeries() {
		s := snapshot.NewSeries(req.GetSource(), stored)
		s.Meaning = meanings[s.ID]

		if s.Meaning == nil && s.Signal == "" {
			s.Meaning = s.Resolve(c.knowledge.Metrics)
		}

		read[i] = &s
	}

	slices.SortFunc(read, func(a, b *snapshot.Series) int { return cmp.Compare(a.ID, b.ID) })

	set := seriesSet{
		series: overlay(read, kept), end: evidence.Time(req.GetRange().GetEnd()),
		omitted: req.GetOmittedServices(), exclusive: exclusiveServices(req),
		selection: out.GetSelection(), warnings: out.GetWarnings(),
	}
	return set, nil
}
