// Package spanview presents the stored span series under the metric names of the Collector's
// spanmetrics and servicegraph connectors and of Tempo. The views are computed at query time, so
// they use no storage and always agree with the service statistics. If a connector sends series of the
// same name, they take precedence in queries, so that no span is counted twice.
package spanview

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// Options selects optional views.
type Options struct {
	// CollectorHistogram adds the duration histogram of the spanmetrics connector with its default
	// name, unit and buckets.
	CollectorHistogram bool
}

// New returns a function for metricstore.Options.View. It is safe for concurrent use.
func New(opts Options) func(metricstore.Source) metricstore.Source {
	c := newCatalog()
	if opts.CollectorHistogram {
		c.addCollectorHistogram()
	}
	return func(base metricstore.Source) metricstore.Source {
		return source{metricstore.View{Source: base, Computed: c.families, Select: c.selectSeries}, c}
	}
}

// source adds exemplars to the series of the views, and gives received series precedence over them.
type source struct {
	metricstore.Source
	catalog *catalog
}

// ExemplarQuerier implements storage.ExemplarQueryable.
func (s source) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	base, err := s.Source.ExemplarQuerier(ctx)
	if err != nil {
		return nil, err
	}
	return &exemplarQuerier{s.catalog, base}, nil
}

type exemplarQuerier struct {
	*catalog
	base storage.ExemplarQuerier
}

// Select implements storage.ExemplarQuerier.
func (q *exemplarQuerier) Select(start, end int64, selectors ...[]*labels.Matcher) ([]exemplar.QueryResult, error) {
	all, err := q.base.Select(start, end, selectors...)
	if err != nil {
		return nil, err
	}

	for _, v := range q.views {
		hasExemplars := v.form == formNative || v.form == formBucket
		if !hasExemplars || !slices.ContainsFunc(selectors, v.named) {
			continue
		}

		found, err := q.base.Select(start, end, v.selectors...)
		if err != nil {
			return nil, err
		}

		for _, r := range found {
			all = append(all, v.exemplars(r, selectors)...)
		}
	}

	return metricstore.MergeExemplars(all), nil
}

// exemplars assigns the exemplars of a stored series to the selected series of v.
func (v *view) exemplars(stored exemplar.QueryResult, selectors [][]*labels.Matcher) (all []exemplar.QueryResult) {
	for _, o := range v.outputs(stored.SeriesLabels) {
		var within []exemplar.Exemplar
		for _, e := range stored.Exemplars {
			if e.Value <= o.lower || e.Value > o.upper {
				continue
			}

			e.Value *= v.unitsPerSecond
			within = append(within, e)
		}

		if len(within) > 0 && slices.ContainsFunc(selectors, o.matches) {
			all = append(all, exemplar.QueryResult{SeriesLabels: o.labels, Exemplars: within})
		}
	}

	return all
}
