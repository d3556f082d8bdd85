package pointdb

import (
	"context"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"
)

// Querier implements storage.Queryable. Results are always sorted. The querier and its iterators
// must be used by one goroutine at a time.
func (t *Table) Querier(mint, maxt int64) (storage.Querier, error) {
	r, err := t.NewReader()
	if err != nil {
		return nil, err
	}
	return querier{r, clamp(mint), clamp(maxt)}, nil
}

func clamp(t int64) int64 { return min(max(t, -window), MaxTime) }

type querier struct {
	*Reader
	mint, maxt int64
}

func (q querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	if hints != nil {
		q.mint, q.maxt = clamp(hints.Start), clamp(hints.End)
	}

	var found []storage.Series
	for _, s := range q.table.selectSeries(ctx, matchers) {
		if ctx.Err() == nil && q.hasSamples(s) {
			found = append(found, &selectedSeries{q, s})
		}
	}

	if err := q.queryErr(ctx); err != nil {
		return storage.ErrSeriesSet(err)
	}

	return NewSeriesSet(found)
}

// queryErr returns the error of ctx, or else that of the reader.
func (q querier) queryErr(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return q.err
}

// selectedSeries is a series within the range of a querier.
type selectedSeries struct {
	q      querier
	series Series
}

func (s *selectedSeries) Labels() labels.Labels { return s.series.Labels }

func (s *selectedSeries) Iterator(chunkenc.Iterator) chunkenc.Iterator {
	return &iterator{reader: s.q.Reader, series: s.series, mint: s.q.mint, maxt: s.q.maxt, at: never, previous: never}
}

func (s *selectedSeries) IsTotal() bool { return s.series.entry.kind != kindSample }

func (s *selectedSeries) InitialTotal() (total Value) {
	for p := range s.q.Points(s.series, -1, s.q.mint-1, 0) {
		total.Add(p.Value)
	}
	return total
}

// hasSamples reports whether s exists during the querier's range.
func (q querier) hasSamples(s Series) bool {
	margin := int64(idleLimit)
	if s.entry.kind == kindSample {
		margin = 0
	}

	if s.entry.kind == kindIncrement {
		last, ok := q.Last(s, -1, MaxTime) // cached
		if !ok || last <= q.maxt {
			return ok && last >= q.mint-margin
		}
	}

	for p := range q.Points(s, q.mint-margin-1, q.maxt+margin, 1) {
		return leadTime(p) <= q.maxt
	}
	return false
}

func (q querier) LabelNames(ctx context.Context, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.distinct(ctx, matchers, func(l labels.Label) (string, bool) { return l.Name, true })
}

func (q querier) LabelValues(ctx context.Context, name string, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.distinct(ctx, matchers, func(l labels.Label) (string, bool) { return l.Value, l.Name == name })
}

// distinct returns the sorted strings that pick selects from the labels of the matching series.
func (q querier) distinct(ctx context.Context, matchers []*labels.Matcher, pick func(labels.Label) (string, bool)) ([]string, annotations.Annotations, error) {
	found := map[string]bool{}
	for _, s := range q.table.selectSeries(ctx, matchers) {
		s.Labels.Range(func(l labels.Label) {
			text, ok := pick(l)
			isNew := ok && !found[text]
			if isNew && ctx.Err() == nil && q.hasSamples(s) {
				found[text] = true
			}
		})
	}

	return slices.Sorted(maps.Keys(found)), nil, q.queryErr(ctx)
}

// NewSeriesSet returns a set that yields the given series.
func NewSeriesSet(series []storage.Series) storage.SeriesSet { return &seriesSet{series: series} }

type seriesSet struct {
	series []storage.Series
	next   int
}

func (s *seriesSet) Next() bool {
	s.next++
	return s.next <= len(s.series)
}

func (s *seriesSet) At() storage.Series              { return s.series[s.next-1] }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
