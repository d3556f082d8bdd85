package spanview

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
)

// querier adds the views to a Querier of stored series. It is not safe for concurrent use.
type querier struct {
	storage.Querier
	source     *source
	start, end int64
	// extended starts loadWindow earlier. It is opened on first use.
	extended storage.Querier
}

// Close implements storage.Querier.
func (q *querier) Close() error {
	if q.extended == nil {
		return q.Querier.Close()
	}
	return errors.Join(q.extended.Close(), q.Querier.Close())
}

// Select implements storage.Querier. The result is always sorted.
func (q *querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	inputHints := storage.SelectHints{Start: q.start, End: q.end}
	if hints != nil {
		inputHints = *hints
		inputHints.Limit = 0 // the inputs are filtered after they have been selected
	}
	var all []*series
	err := q.each(ctx, inputHints, matchers, func(v *view, o output, stored storage.Series) {
		all = append(all, &series{o, v.form, inputHints.Start, []storage.Series{stored}})
	})
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	base := q.Querier.Select(ctx, true, hints, matchers...)
	if len(all) == 0 {
		return base
	}
	return storage.NewMergeSeriesSet([]storage.SeriesSet{base, newSeriesSet(all)}, 0, storage.ChainedSeriesMerge)
}

// each calls visit for every pair of a matching view series and a stored series that it includes.
func (q *querier) each(ctx context.Context, hints storage.SelectHints, matchers []*labels.Matcher, visit func(*view, output, storage.Series)) error {
	for _, v := range q.source.views {
		if !v.named(matchers) {
			continue
		}
		for _, selector := range v.selectors {
			set := q.selectStored(ctx, v.form, hints, selector)
			for set.Next() {
				for _, o := range v.outputs(set.At().Labels()) {
					if o.matches(matchers) {
						visit(&v, o, set.At())
					}
				}
			}
			if err := errors.Join(set.Err(), ctx.Err()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (q *querier) selectStored(ctx context.Context, f form, hints storage.SelectHints, selector []*labels.Matcher) storage.SeriesSet {
	selector = slices.Clone(selector) // the TSDB reorders it
	if !f.isLoad() || hints.Func == labelsOnly {
		return q.Querier.Select(ctx, true, &hints, selector...)
	}
	if q.extended == nil {
		extended, err := q.source.base.Querier(max(q.start, 0)-loadWindow, q.end)
		if err != nil {
			return storage.ErrSeriesSet(err)
		}
		q.extended = extended
	}
	return q.extended.Select(ctx, true, &storage.SelectHints{Start: max(hints.Start, 0) - loadWindow, End: hints.End}, selector...)
}

// labelsOnly is the hint by which Prometheus selects series without their samples.
const labelsOnly = "series"

// LabelNames implements storage.Querier. The result may exceed the limit of hints.
func (q *querier) LabelNames(ctx context.Context, hints *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	names, warnings, err := q.Querier.LabelNames(ctx, hints, matchers...)
	if err == nil {
		names, err = q.union(ctx, names, matchers, func(l labels.Label) (string, bool) { return l.Name, true })
	}
	return names, warnings, err
}

// LabelValues implements storage.Querier. The result may exceed the limit of hints.
func (q *querier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	values, warnings, err := q.Querier.LabelValues(ctx, name, hints, matchers...)
	if err == nil {
		values, err = q.union(ctx, values, matchers, func(l labels.Label) (string, bool) { return l.Value, l.Name == name })
	}
	return values, warnings, err
}

// union returns the sorted union of base and the text picked from the labels of matching views.
func (q *querier) union(ctx context.Context, base []string, matchers []*labels.Matcher, pick func(labels.Label) (string, bool)) ([]string, error) {
	all := make(map[string]bool)
	for _, text := range base {
		all[text] = true
	}
	err := q.each(ctx, storage.SelectHints{Start: q.start, End: q.end, Func: labelsOnly}, matchers, func(_ *view, o output, _ storage.Series) {
		o.labels.Range(func(l labels.Label) {
			if text, ok := pick(l); ok {
				all[text] = true
			}
		})
	})
	return slices.Sorted(maps.Keys(all)), err
}

// seriesSet is a storage.SeriesSet that combines series with equal labels.
type seriesSet struct {
	current *series
	rest    []*series
}

func newSeriesSet(all []*series) *seriesSet {
	slices.SortStableFunc(all, func(a, b *series) int { return labels.Compare(a.labels, b.labels) })
	return &seriesSet{rest: all}
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current, s.rest = s.rest[0], s.rest[1:]
	for ; len(s.rest) > 0 && labels.Equal(s.rest[0].labels, s.current.labels); s.rest = s.rest[1:] {
		s.current.inputs = append(s.current.inputs, s.rest[0].inputs...)
	}
	return true
}

func (s *seriesSet) At() storage.Series              { return s.current }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
