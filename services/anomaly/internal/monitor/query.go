package monitor

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const maxQueryPoints = 2_000_000

// bytesPerPoint is the memory of a detect.Point in a slice that grows by doubling.
const bytesPerPoint = 64

// ErrTooManyPoints is returned for a query whose result is too large.
var ErrTooManyPoints = errors.New("result exceeds 2000000 points; select fewer series or a shorter range")

// Query selects derived series.
type Query struct {
	Names   []string // from derive.Names
	Service string   // as in derive.Key.Involves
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

	computed, err := m.compute(ctx, q, eventtime.Step, earlier)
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
	return m.compute(ctx, q, 0, nil)
}

func (m *Monitor) compute(ctx context.Context, q Query, resolution time.Duration, earlier map[derive.Key]int64) (derive.Series, error) {
	read := metricstore.IncrementQuery{
		Start: time.Unix(0, q.After), End: time.Unix(0, min(q.Until, m.now()+int64(eventtime.MaxSkew))), Step: resolution,
	}
	for _, name := range q.Names {
		selectors, err := derive.Inputs(name, q.Service)
		if err != nil {
			return nil, err
		}

		read.Matchers = append(read.Matchers, selectors...)
	}
	if len(read.Matchers) == 0 || !read.Start.Before(read.End) {
		return derive.Compute(nil, nil), nil
	}

	stored, err := m.opts.Store.ReadIncrements(ctx, read)
	if err != nil {
		return nil, err
	}
	return derive.Compute(stored, earlier), nil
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
