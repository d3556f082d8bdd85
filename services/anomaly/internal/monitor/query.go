package monitor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const maxQueryPoints = 2_000_000

const (
	// bytesPerPoint is the memory of a detect.Point in a slice that grows by doubling.
	bytesPerPoint = 64
	// bytesPerWindow is the memory of a spanseries.Window in such a slice.
	bytesPerWindow = 160
	// bytesPerWindowWithBuckets adds about 20 buckets.
	bytesPerWindowWithBuckets = 512
	// bytesPerLastPoint is the memory of the sums and the points of one stored series in LastPoints.
	bytesPerLastPoint = 1024
)

// ErrTooManyPoints is returned for a query whose result is too large.
var ErrTooManyPoints = errors.New("result exceeds 2000000 points; select fewer series or a shorter range")

// Query selects derived series.
type Query struct {
	Names   []string // from derive.Names
	Service string   // as in derive.Key.Involves
	// AnyOf, if set, allows the omission of the series that involve none of these services.
	AnyOf []string
	// After and Until select the windows that end in (After, Until].
	After, Until int64
	// Limit is the maximum number of series, or 0 for all.
	Limit int
}

// HistoryPoints returns Options.HistoryPoints.
func (m *Monitor) HistoryPoints() int { return m.opts.HistoryPoints }

// DefaultStart returns the value of Query.After that selects HistoryPoints windows before the
// latest data up to until. It uses the services that match the filter, or all if none does.
func (m *Monitor) DefaultStart(tenant, service string, until int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	var matching, all int64
	for key, g := range m.groups {
		if key.Tenant != tenant {
			continue
		}

		all = max(all, g.Latest)
		if entity.MatchService(service, key.Service) {
			matching = max(matching, g.Latest)
		}
	}

	latest := matching
	if latest == 0 {
		latest = all
	}
	if latest == 0 {
		latest = m.now()
	}
	return max(0, min(until, latest)-int64(m.opts.HistoryPoints)*step)
}

// Derived computes series of the context's tenant from the metric store. It omits the windows that
// are still open. Errors: ErrTooManyPoints and those of the store.
func (m *Monitor) Derived(ctx context.Context, q Query) (derive.Series, error) {
	before := q
	before.Names = derive.RatesOf(q.Names)
	before.After = max(0, q.After-int64(derive.MaxZeroFill))
	before.Until = q.After
	last, err := m.LastPoints(ctx, before)
	if err != nil {
		return nil, err
	}

	earlier := make(map[derive.Key]int64, len(last))
	for key, points := range last {
		earlier[key] = points[len(points)-1].At
	}

	computed, err := m.compute(ctx, q, earlier)
	if err != nil {
		return nil, err
	}

	keys := slices.AppendSeq(slices.Collect(maps.Keys(computed)), maps.Keys(earlier))
	slices.SortFunc(keys, derive.Key.Compare)

	out := derive.Series{}
	total := 0
	for _, key := range slices.Compact(keys) {
		isSelected := slices.Contains(q.Names, key.Name) && key.Involves(q.Service)
		isFull := q.Limit > 0 && len(out) == q.Limit
		if !isSelected || isFull {
			continue
		}

		marks := m.marksOf(tenant.FromContext(ctx), key)
		points := slices.DeleteFunc(computed[key], func(p detect.Point) bool { return p.At > marks.Lead })
		points = derive.FillZeros(key, points, earlier[key], q.After, min(q.Until, marks.Complete))
		if len(points) > 0 {
			out[key] = points
		}

		total += len(points)
		if total > maxQueryPoints {
			return nil, ErrTooManyPoints
		}
		if err := membudget.Hold(ctx, int64(len(points)*bytesPerPoint)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// LastPoints returns the selected series, and possibly others, with points whose values are
// unspecified. The last is in the last window with data. Unlike Derived, it is cheap for long ranges.
func (m *Monitor) LastPoints(ctx context.Context, q Query) (derive.Series, error) {
	// Any increment gives a point to each series that the stored series determines.
	anyIncrement := &anomalyv1.Increment{Count: 1, Distribution: &anomalyv1.Distribution{ZeroCount: 1}}

	sums, err := m.sumInputs(ctx, q, func(s metricstore.DerivedSeries, sums derive.Sums, start, end int64) error {
		if last, ok := s.Last(start, end); ok {
			windowsOf(s, sums).Ensure(last).Add(spanseries.Classify(s.Labels.Get), anyIncrement)
			return membudget.Hold(ctx, bytesPerLastPoint)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return sums.Compute(nil), nil
}

func (m *Monitor) compute(ctx context.Context, q Query, earlier map[derive.Key]int64) (derive.Series, error) {
	add, windowBytes := metricstore.DerivedSeries.AddWithoutBuckets, bytesPerWindow
	if slices.ContainsFunc(q.Names, derive.NeedsBuckets) {
		add, windowBytes = metricstore.DerivedSeries.AddWithBuckets, bytesPerWindowWithBuckets
	}

	total := 0

	sums, err := m.sumInputs(ctx, q, func(s metricstore.DerivedSeries, sums derive.Sums, start, end int64) error {
		windows := windowsOf(s, sums)
		before := len(*windows)
		add(s, windows, start, end)

		added := len(*windows) - before
		if total += added; total > maxQueryPoints {
			return ErrTooManyPoints
		}
		return membudget.Hold(ctx, int64(added*windowBytes))
	})
	if err != nil {
		return nil, err
	}
	return sums.ComputeOnly(q.Names, earlier), nil
}

// windowsOf returns the windows in sums to which a stored series is added.
func windowsOf(s metricstore.DerivedSeries, sums derive.Sums) *spanseries.Windows {
	return sums.Windows(s.Labels.Get("__name__"), s.Labels.Get)
}

// addFunc adds the range (start, end] of a stored series to sums. Times are in Unix milliseconds.
type addFunc func(s metricstore.DerivedSeries, sums derive.Sums, start, end int64) error

// sumInputs calls add for each stored series from which the series of q are computed.
func (m *Monitor) sumInputs(ctx context.Context, q Query, add addFunc) (derive.Sums, error) {
	services := q.AnyOf
	if q.Service != "" {
		services = []string{q.Service}
	}

	var matchers [][]*labels.Matcher

	for _, name := range q.Names {
		selectors, err := derive.Inputs(name, services...)
		if err != nil {
			return nil, err
		}

		matchers = append(matchers, selectors...)
	}

	sums := derive.Sums{}
	until := min(q.Until, m.now()+int64(eventtime.MaxSkew))

	if len(matchers) == 0 || q.After >= until {
		return sums, nil
	}

	err := m.opts.Store.ViewDerived(ctx, matchers, func(stored []metricstore.DerivedSeries) error {
		for _, s := range stored {
			if err := cmp.Or(ctx.Err(), add(s, sums, q.After/millisecond, until/millisecond)); err != nil {
				return err
			}
		}
		return nil
	})
	return sums, err
}

// marksOf returns the watermarks of a series. All windows of a service that has expired are closed.
func (m *Monitor) marksOf(tenant string, key derive.Key) watermark.Marks {
	signal := traces
	if key.Name == derive.LogRate {
		signal = logs
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, service := range []string{key.Client, key.Service} {
		if g := m.groups[watermark.Key{Tenant: tenant, Signal: signal, Service: service}]; g != nil {
			return g.marks
		}
	}
	return watermark.Marks{Lead: math.MaxInt64, Complete: m.now() - watermark.Grace}
}
