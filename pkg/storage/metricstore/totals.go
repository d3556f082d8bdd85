package metricstore

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

// Total is an increment without its buckets. Time is the end of its window in Unix milliseconds.
type Total struct {
	Time       int64
	Count, Sum float64
}

// DerivedSeries is a series written by AddIncrements. Its methods take ranges (start, end] in Unix
// milliseconds and are not safe for concurrent use.
type DerivedSeries struct {
	pointdb.Series
	reader *pointdb.Reader
}

// ViewDerived calls view with the series that match, sorted by labels. They are valid during the
// call. It is cheaper than ReadIncrements for callers that need no buckets.
func (s *Store) ViewDerived(ctx context.Context, matchers []*labels.Matcher, view func([]DerivedSeries) error) error {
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
	var found []DerivedSeries
	for _, series := range t.derived.Select(matchers) {
		found = append(found, DerivedSeries{series, r})
	}
	return errors.Join(view(found), r.Close())
}

// Increased reports whether the series increased in the range.
func (s DerivedSeries) Increased(start, end int64) bool {
	return s.reader.HasPoints(s.Series, start, end)
}

// Last returns the time of the last increase in the range, or start if there is none.
func (s DerivedSeries) Last(start, end int64) int64 {
	last := start
	for p := range s.reader.Points(s.Series, start, end, 0) {
		last = p.Time
	}
	return last
}

// AppendTotals appends the increments in the range to dst, in time order.
func (s DerivedSeries) AppendTotals(dst []Total, start, end int64) []Total {
	for p := range s.reader.Points(s.Series, start, end, 1) {
		total := Total{Time: p.Time, Count: p.Count()}
		if p.H != nil {
			total.Sum = p.H.Sum
		}
		dst = append(dst, total)
	}
	return dst
}
