package metricstore

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
)

const (
	// MaxTimeout is the maximum duration of a query.
	MaxTimeout = time.Minute
	// defaultSubqueryStep is the step of a subquery that has none.
	defaultSubqueryStep = time.Minute
	// lookback is the default PromQL lookback delta.
	lookback = 5 * time.Minute
	// maxSamples limits the samples that one query holds at once.
	maxSamples = 10_000_000
	// bytesPerSample is the size of a time and a float.
	bytesPerSample = 16
	// bytesPerListed is the size of a label name or value in the sets and lists of a response, without its text.
	bytesPerListed = 128
)

// sampleLimit returns the number of samples that one query may load. A query that reserves its memory exceeds its
// reservation first, unless the limit is maxSamples.
func sampleLimit(memory *membudget.Budget) int {
	return int(min(memory.MaxQueryBytes()/bytesPerSample, maxSamples))
}

// InstantQuery prepares a PromQL instant query, which the caller must execute and close. A zero
// lookback means five minutes. An error indicates an invalid query.
func (s *Store) InstantQuery(ctx context.Context, query string, at time.Time, lookback time.Duration) (promql.Query, error) {
	return s.engine.NewInstantQuery(ctx, s.source(ctx), promql.NewPrometheusQueryOpts(false, lookback, nil), query, at)
}

// Range is the inclusive time range and resolution of a range query.
type Range struct {
	Start, End time.Time
	Step       time.Duration
}

// RangeQuery is like InstantQuery for a range query.
func (s *Store) RangeQuery(ctx context.Context, query string, r Range, lookback time.Duration) (promql.Query, error) {
	return s.engine.NewRangeQuery(ctx, s.source(ctx), promql.NewPrometheusQueryOpts(false, lookback, nil), query, r.Start, r.End, r.Step)
}

// Parse parses a PromQL expression. The text of a user must first pass querylimit.CheckText.
func (s *Store) Parse(query string) (parser.Expr, error) { return s.parser.ParseExpr(query) }

// Selection selects series that match any of the matcher sets and have samples between Start and
// End. A zero time is unbounded.
type Selection struct {
	Matchers   [][]*labels.Matcher
	Start, End time.Time
	// Limit is the maximum number of results and must be positive. Truncation adds a warning.
	Limit int
}

// ParseSelectors parses series selectors such as up{job="cart"}. Those of a user must first pass querylimit.CheckText.
func (s *Store) ParseSelectors(selectors []string) ([][]*labels.Matcher, error) {
	// The parser accepts the replacement character, which ingestion puts in place of invalid UTF-8, only as an escape sequence.
	escaped := make([]string, len(selectors))
	for i, selector := range selectors {
		escaped[i] = strings.ReplaceAll(selector, "\ufffd", `\ufffd`)
	}

	return s.parser.ParseMetricSelectors(escaped)
}

// Selector returns one set of equality matchers for a metric name and alternating label names and values.
func Selector(name string, pairs ...string) [][]*labels.Matcher {
	matchers := []*labels.Matcher{{Name: model.MetricNameLabel, Value: name}}
	for pair := range slices.Chunk(pairs, 2) {
		matchers = append(matchers, &labels.Matcher{Name: pair[0], Value: pair[1]})
	}
	return [][]*labels.Matcher{matchers}
}

// Series returns the distinct label sets of the selected series.
func (s *Store) Series(ctx context.Context, sel Selection) (found []labels.Labels, warnings []string, err error) {
	start, end := millisRange(sel.Start, sel.End)
	q, err := s.source(ctx).Querier(start, end)
	if err != nil {
		return nil, nil, fmt.Errorf("read series: %w", err)
	}
	defer q.Close()
	var sets []storage.SeriesSet
	for _, m := range sel.Matchers {
		hints := &storage.SelectHints{Start: start, End: end, Func: LabelsOnly, Limit: sel.Limit + 1}

		set, err := holdSeries(ctx, q.Select(ctx, true, hints, m...))
		if err != nil {
			return nil, nil, fmt.Errorf("read series: %w", err)
		}

		sets = append(sets, set)
	}

	set := storage.NewMergeSeriesSet(sets, 0, storage.ChainedSeriesMerge)
	for set.Next() && len(found) <= sel.Limit {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}

		found = append(found, set.At().Labels())
	}
	if err := set.Err(); err != nil {
		return nil, nil, fmt.Errorf("read series: %w", err)
	}

	found, warnings = truncate(found, sel.Limit, set.Warnings())
	return found, warnings, nil
}

// holdSeries reserves the memory of a set until the query of ctx ends, and returns an equal set. The queriers of a
// Source return no warnings.
func holdSeries(ctx context.Context, set storage.SeriesSet) (storage.SeriesSet, error) {
	var all []storage.Series
	for set.Next() {
		series := set.At()
		if err := membudget.Hold(ctx, querylimit.SeriesBytes(series.Labels())); err != nil {
			return nil, err
		}

		all = append(all, series)
	}
	return pointdb.NewSeriesSet(all), set.Err()
}

// LabelNames returns the sorted label names of the selected series, and any warnings.
func (s *Store) LabelNames(ctx context.Context, sel Selection) ([]string, []string, error) {
	return s.list(ctx, sel, func(q storage.Querier, h *storage.LabelHints, m []*labels.Matcher) ([]string, annotations.Annotations, error) {
		return q.LabelNames(ctx, h, m...)
	})
}

// LabelValues returns the sorted values of a label in the selected series, and any warnings.
func (s *Store) LabelValues(ctx context.Context, label string, sel Selection) ([]string, []string, error) {
	return s.list(ctx, sel, func(q storage.Querier, h *storage.LabelHints, m []*labels.Matcher) ([]string, annotations.Annotations, error) {
		return q.LabelValues(ctx, label, h, m...)
	})
}

// list merges the results of read for each matcher set.
func (s *Store) list(ctx context.Context, sel Selection, read func(storage.Querier, *storage.LabelHints, []*labels.Matcher) ([]string, annotations.Annotations, error)) ([]string, []string, error) {
	q, err := s.source(ctx).Querier(millisRange(sel.Start, sel.End))
	if err != nil {
		return nil, nil, fmt.Errorf("read labels: %w", err)
	}
	defer q.Close()
	if len(sel.Matchers) == 0 {
		sel.Matchers = [][]*labels.Matcher{nil}
	}

	all, annos := make(map[string]struct{}), annotations.New()
	for _, m := range sel.Matchers {
		found, more, err := read(q, &storage.LabelHints{Limit: sel.Limit + 1}, m)
		if err != nil {
			return nil, nil, fmt.Errorf("read labels: %w", err)
		}
		annos.Merge(more)

		for _, text := range found {
			if _, ok := all[text]; ok {
				continue
			}
			if err := membudget.Hold(ctx, int64(bytesPerListed+len(text))); err != nil {
				return nil, nil, err
			}

			all[strings.Clone(text)] = struct{}{} // text may be memory-mapped until q is closed
		}
	}

	sorted, warnings := truncate(slices.Sorted(maps.Keys(all)), sel.Limit, *annos)
	return sorted, warnings, nil
}

// truncate applies limit and converts annotations to warnings.
func truncate[T any](all []T, limit int, annos annotations.Annotations) (kept []T, warnings []string) {
	warnings, _ = annos.AsStrings("", 0, 0)
	if len(all) > limit {
		return all[:limit], append(warnings, "results truncated due to limit")
	}
	return all, warnings
}

// Exemplars returns the exemplars of the series selected by query.
func (s *Store) Exemplars(ctx context.Context, query parser.Expr, from, to time.Time) ([]exemplar.QueryResult, error) {
	selectors := parser.ExtractSelectors(query)
	if len(selectors) == 0 {
		return nil, nil
	}

	q, err := s.source(ctx).ExemplarQuerier(ctx)
	if err != nil {
		return nil, fmt.Errorf("read exemplars: %w", err)
	}

	start, end := millisRange(from, to)
	return q.Select(start, end, selectors...)
}

// Families returns the metadata of the named metric, or of all metrics if name is empty.
func (s *Store) Families(ctx context.Context, name string, limit int) []Family {
	found := s.source(ctx).Families()
	if name != "" {
		found = slices.DeleteFunc(found, func(f Family) bool { return f.Name != name })
	}

	slices.SortStableFunc(found, func(a, b Family) int { return strings.Compare(a.Name, b.Name) })
	found = slices.CompactFunc(found, func(a, b Family) bool { return a.Name == b.Name })
	return found[:min(len(found), limit)]
}

// millisRange converts a time range to Unix milliseconds. A zero time is unbounded.
func millisRange(from, to time.Time) (start, end int64) {
	start, end = math.MinInt64, math.MaxInt64
	if !from.IsZero() {
		start = from.UnixMilli()
	}
	if !to.IsZero() {
		end = to.UnixMilli()
	}
	return start, end
}
