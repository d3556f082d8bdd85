package metricstore

import (
	"context"
	"math"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

// Tenants returns the tenants that have data, in any order.
func (s *Store) Tenants() (names []string) {
	for _, t := range s.allTenants() {
		names = append(names, t.name)
	}
	return names
}

// NextWindow returns the end of the tenant's first window with data that ends after the given time,
// or math.MaxInt64 if there is none. Times are Unix milliseconds. OTLP points are found through the
// increments that count them by resource.
func (s *Store) NextWindow(ctx context.Context, after int64) (int64, error) {
	next := int64(math.MaxInt64)
	err := s.ViewDerived(ctx, [][]*labels.Matcher{{}}, func(all []DerivedSeries) error {
		for _, series := range all {
			for p := range series.reader.Points(series.Series, after, min(next, pointdb.MaxTime), 1) {
				next = p.Time
				break
			}
			if next <= pointdb.IntervalEnd(after+1, eventtime.Step.Milliseconds()) {
				break
			}
		}
		return nil
	})
	return next, err
}

// MarkExported records that the tenant's data up to a time in Unix milliseconds has been copied
// elsewhere. The mark is not persistent.
func (s *Store) MarkExported(ctx context.Context, until int64) {
	if t := s.tenant(tenant.FromContext(ctx)); t != nil {
		t.exported.Store(until)
	}
}

// LateWrites returns the number of points and increments since Open that were stored at or before
// the time passed to MarkExported.
func (s *Store) LateWrites() int64 { return s.late.Load() }

func (x *transaction) countLate(at int64) {
	if at <= x.tenant.exported.Load() {
		x.store.late.Add(1)
	}
}
