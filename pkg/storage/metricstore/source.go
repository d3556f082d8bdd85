package metricstore

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
	"github.com/triflow/triflow/pkg/tenant"
)

// Source provides the series of one tenant. Its queriers always return sorted series. A querier
// and its iterators must be used by one goroutine at a time.
type Source interface {
	storage.Queryable
	storage.ExemplarQueryable
	// Families returns a new slice with the metadata of all metrics, in any order.
	Families() []Family
}

// Family is the metadata of a metric that was written since Open.
type Family struct {
	Name string
	metadata.Metadata
}

// Stored returns the tenant's series without Options.View.
func (s *Store) Stored(ctx context.Context) Source { return storedSource{s, tenant.FromContext(ctx)} }

func (s *Store) source(ctx context.Context) Source {
	stored := s.Stored(ctx)
	if s.opts.View != nil {
		return s.opts.View(stored)
	}
	return stored
}

type storedSource struct {
	store  *Store
	tenant string
}

func (s storedSource) Querier(mint, maxt int64) (storage.Querier, error) {
	if err := s.store.enter(); err != nil {
		return nil, err
	}
	var parts []storage.Querier
	merge := func() storage.Querier {
		return releasingQuerier{streamQuerier{storage.NewMergeQuerier(parts, nil, storage.ChainedSeriesMerge)}, s.store.calls.Done}
	}
	if t := s.store.tenant(s.tenant); t != nil {
		for _, part := range []storage.Queryable{t.samples, t.points, t.derived} {
			q, err := part.Querier(mint, maxt)
			if err != nil {
				return nil, errors.Join(err, merge().Close())
			}

			parts = append(parts, q)
		}
	}
	return merge(), nil
}

func (s storedSource) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	return exemplarQuerier{s, ctx}, nil
}

func (s storedSource) Families() (all []Family) {
	if t := s.store.tenant(s.tenant); t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()

		for name, m := range t.families {
			all = append(all, Family{name, m})
		}
	}
	return all
}

// releasingQuerier calls release when it is closed.
type releasingQuerier struct {
	storage.Querier
	release func()
}

func (q releasingQuerier) Close() error {
	defer q.release()
	return q.Querier.Close()
}

// streamQuerier hides translate.StreamLabel unless it is the only difference between two selected
// series. The label differs between metrics, so it would prevent vector matching in a / b.
type streamQuerier struct{ storage.Querier }

type relabeledSeries struct {
	storage.Series
	labels labels.Labels
}

func (s relabeledSeries) Labels() labels.Labels { return s.labels }

func (s relabeledSeries) IsTotal() bool { return pointdb.IsTotal(s.Series) }

func (s relabeledSeries) InitialTotal() pointdb.Value {
	return s.Series.(pointdb.Totaler).InitialTotal()
}

func (q streamQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	var short []relabeledSeries
	var bytes int64
	uses := map[uint64]int{}
	set := q.Querier.Select(ctx, true, hints, matchers...)
	for set.Next() {
		s := set.At()
		ls := withoutStreamLabel(s.Labels())

		bytes += querylimit.SeriesBytes(ls)
		if err := membudget.Reserve(ctx, bytes); err != nil {
			return storage.ErrSeriesSet(err)
		}

		short = append(short, relabeledSeries{s, ls})
		uses[ls.Hash()]++
	}
	if err := set.Err(); err != nil {
		return storage.ErrSeriesSet(err)
	}

	all := make([]storage.Series, len(short))
	for i, s := range short {
		all[i] = s
		if uses[s.labels.Hash()] > 1 {
			all[i] = s.Series
		}
	}
	slices.SortFunc(all, func(a, b storage.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	return pointdb.NewSeriesSet(all)
}

// LabelNames ignores the limit in hints, which would count the hidden label.
func (q streamQuerier) LabelNames(ctx context.Context, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	names, warnings, err := q.Querier.LabelNames(ctx, nil, matchers...)
	names = slices.DeleteFunc(names, func(name string) bool { return name == translate.StreamLabel })
	return names, warnings, err
}

func withoutStreamLabel(ls labels.Labels) labels.Labels {
	if !ls.Has(translate.StreamLabel) {
		return ls
	}
	return labels.NewBuilder(ls).Del(translate.StreamLabel).Labels()
}
