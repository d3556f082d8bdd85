package collect

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

// readSeries sets the series of the input. Without history, it reads only those of Request.Services.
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
		req.Services = c.Services
		req.History = withHistory
		req.Exclusive = !withHistory

		series, err := c.readWithBaselines(ctx, req, c.Range)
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

	// Detection has learned the usual durations up to its checkpoint.
	if !c.needsWholeLedger() && !c.IsAdHoc {
		req.QuantilesAfter = int64(c.Range.Start)
	}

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

// readWithBaselines returns the series that req selects in r and in the baselines, sorted by ID.
func (c *collection) readWithBaselines(ctx context.Context, req *evidencev1.ReadSeriesRequest, r evidence.Range) ([]*snapshot.Series, error) {
	req.Range = toProto(r)

	all, err := c.read(ctx, req)
	if err != nil {
		return nil, err
	}

	covered := r
	if req.GetHistory() {
		covered.Start = r.Start.Add(-evidence.History)
	}

	req.History = false

	for _, baseline := range Union(slices.Clone(c.Baselines)) {
		if covered.Start <= baseline.Start && baseline.End <= covered.End {
			continue
		}

		req.Range = toProto(baseline)

		earlier, err := c.read(ctx, req)
		if err != nil {
			return nil, err
		}

		all = overlay(earlier, all)
	}

	return all, nil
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

// read returns the result of req, sorted by ID.
func (c *collection) read(ctx context.Context, req *evidencev1.ReadSeriesRequest) ([]*snapshot.Series, error) {
	out, err := call(ctx, "read series", c.clients.Series.ReadSeries, req)
	if err != nil {
		return nil, err
	}

	c.input.Warnings = append(c.input.Warnings, out.GetWarnings()...)

	all := make([]*snapshot.Series, len(out.GetSeries()))

	for i, stored := range out.GetSeries() {
		s := snapshot.NewSeries(req.GetSource(), stored)
		if s.Signal == "" {
			s.Meaning = s.Resolve(c.knowledge.Metrics)
		}

		all[i] = &s
	}

	slices.SortFunc(all, func(a, b *snapshot.Series) int { return cmp.Compare(a.ID, b.ID) })

	return all, nil
}
