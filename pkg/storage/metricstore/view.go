package metricstore

import (
	"context"
	"maps"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
)

// LabelsOnly is the SelectHints.Func by which Prometheus selects series without their samples.
const LabelsOnly = "series"

// NamesOnly is like LabelsOnly for a caller that needs only the metric names. One series of each name is sufficient, and
// it may lack its other labels.
const NamesOnly = "names"

// A SelectFunc computes series at query time. It passes those that match in the range of hints to
// add, in any order. With LabelsOnly, it may repeat a series and omit its samples. base reads the
// underlying Source; hints can select its series of increments for any range.
type SelectFunc func(ctx context.Context, base storage.Querier, hints storage.SelectHints, matchers []*labels.Matcher, add func(storage.Series)) error

// View is a Source with additional series that are computed at query time.
type View struct {
	Source
	// Computed is the metadata of the series that Select computes.
	Computed []Family
	Select   SelectFunc
}

// Families implements Source.
func (v View) Families() []Family { return append(v.Source.Families(), v.Computed...) }

// Querier implements Source.
func (v View) Querier(start, end int64) (storage.Querier, error) {
	base, err := v.Source.Querier(start, end)
	if err != nil {
		return nil, err
	}
	return storage.NewMergeQuerier([]storage.Querier{base, viewQuerier{v.Select, base, start, end}}, nil, storage.ChainedSeriesMerge), nil
}

// viewQuerier reads only the computed series. It ignores limits.
type viewQuerier struct {
	compute    SelectFunc
	base       storage.Querier
	start, end int64
}

func (q viewQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	h := storage.SelectHints{Start: q.start, End: q.end}
	if hints != nil {
		h = storage.SelectHints{Start: hints.Start, End: hints.End, Func: hints.Func}
	}

	var all []storage.Series
	var bytes int64

	add := func(s storage.Series) {
		all = append(all, s)
		bytes += querylimit.SeriesBytes(s.Labels())
		_ = membudget.Reserve(ctx, bytes) // a failure cancels ctx, which stops compute
	}
	if err := q.compute(ctx, q.base, h, matchers, add); err != nil {
		return storage.ErrSeriesSet(err)
	}

	slices.SortFunc(all, func(a, b storage.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	all = slices.CompactFunc(all, func(a, b storage.Series) bool { return labels.Equal(a.Labels(), b.Labels()) })
	return pointdb.NewSeriesSet(all)
}

func (q viewQuerier) LabelNames(ctx context.Context, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.distinct(ctx, LabelsOnly, matchers, func(l labels.Label) (string, bool) { return l.Name, true })
}

func (q viewQuerier) LabelValues(ctx context.Context, name string, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	needed := LabelsOnly
	if name == model.MetricNameLabel {
		needed = NamesOnly
	}
	return q.distinct(ctx, needed, matchers, func(l labels.Label) (string, bool) { return l.Value, l.Name == name })
}

// distinct returns the sorted strings that pick selects from the labels of the matching series. needed is
// LabelsOnly or NamesOnly.
func (q viewQuerier) distinct(ctx context.Context, needed string, matchers []*labels.Matcher, pick func(labels.Label) (string, bool)) ([]string, annotations.Annotations, error) {
	found := map[string]bool{}
	err := q.compute(ctx, q.base, storage.SelectHints{Start: q.start, End: q.end, Func: needed}, matchers, func(s storage.Series) {
		s.Labels().Range(func(l labels.Label) {
			if text, ok := pick(l); ok {
				found[text] = true
			}
		})
	})
	return slices.Sorted(maps.Keys(found)), nil, err
}

func (viewQuerier) Close() error { return nil }
