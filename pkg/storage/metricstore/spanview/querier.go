package spanview

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// querier adds the views to a Querier of stored series. It is not safe for concurrent use.
type querier struct {
	storage.Querier
	source     *source
	start, end int64
	// extended also covers all earlier samples. It is opened on first use.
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
	all, err := q.selectViews(ctx, inputHints, matchers)
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	base := q.Querier.Select(ctx, true, hints, matchers...)
	if len(all) == 0 {
		return base
	}
	return storage.NewMergeSeriesSet([]storage.SeriesSet{base, newSeriesSet(all)}, 0, storage.ChainedSeriesMerge)
}

// selectViews returns the matching series of all views by their labels.
func (q *querier) selectViews(ctx context.Context, hints storage.SelectHints, matchers []*labels.Matcher) (map[string]*series, error) {
	all := make(map[string]*series)
	err := q.each(ctx, hints, matchers, func(v *view, o output, stored storage.Series) {
		key := o.labels.String()
		if all[key] == nil {
			all[key] = &series{output: o, form: v.form, unitsPerSecond: v.unitsPerSecond, start: hints.Start}
		}
		all[key].inputs = append(all[key].inputs, stored)
	})
	if err != nil || len(all) == 0 || hints.Func == labelsOnly || hints.Start <= 0 {
		return all, err
	}
	// A total must not decrease when one of its inputs, such as that of failed calls, becomes idle.
	return all, q.each(ctx, storage.SelectHints{End: hints.Start - 1}, matchers, func(_ *view, o output, stored storage.Series) {
		same := func(in storage.Series) bool { return labels.Equal(in.Labels(), stored.Labels()) }
		if s := all[o.labels.String()]; s != nil && !slices.ContainsFunc(s.inputs, same) {
			s.inputs = append(s.inputs, stored)
		}
	})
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
	if f.isLoad() && hints.Func != labelsOnly {
		hints.Start = max(hints.Start, loadWindow) - loadWindow
	}
	if hints.Start >= q.start {
		return q.Querier.Select(ctx, true, &hints, selector...)
	}
	if q.extended == nil {
		extended, err := q.source.base.Querier(0, q.end)
		if err != nil {
			return storage.ErrSeriesSet(err)
		}
		q.extended = extended
	}
	return q.extended.Select(ctx, true, &hints, selector...)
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

func newSeriesSet(byLabels map[string]*series) storage.SeriesSet {
	all := make([]storage.Series, 0, len(byLabels))
	for _, s := range byLabels {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b storage.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	return pointdb.NewSeriesSet(all)
}
