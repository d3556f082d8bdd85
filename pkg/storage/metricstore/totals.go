package metricstore

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

// DerivedSeries is a series written by AddIncrements. Its methods take ranges (start, end] in Unix
// milliseconds and are not safe for concurrent use.
type DerivedSeries struct {
	pointdb.Series
	reader *pointdb.Reader
}

// Last returns the end of the last window with an increase. It usually reads nothing from disk if the series has no
// later one.
func (s DerivedSeries) Last(start, end int64) (at int64, ok bool) {
	return s.reader.Last(s.Series, start, end)
}

// ViewDerived calls view with the series that match any of the sets, in the order of their positions on
// disk. They are valid during the call. It is cheaper than ReadIncrements for callers that need no buckets.
func (s *Store) ViewDerived(ctx context.Context, sets [][]*labels.Matcher, view func([]DerivedSeries) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	t := s.tenant(tenant.FromContext(ctx))
	if t == nil {
		return view(nil)
	}

	r, err := t.derived.NewReader()
	if err != nil {
		return err
	}

	selected := t.derived.SelectInStorageOrder(sets...)
	found := make([]DerivedSeries, len(selected))
	for i, series := range selected {
		found[i] = DerivedSeries{series, r}
	}
	return errors.Join(view(found), r.Close())
}
