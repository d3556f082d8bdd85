package evidenceapi

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// readLedger adds the stored series of the request ledger to the response, each with its labels as
// attributes. The values are the increments, which for a histogram are those of its count.
func (r *reader) readLedger(ctx context.Context) error {
	start, err := r.derivedStart(ctx, entity.Traces)
	if err != nil {
		return err
	}

	var out []*evidencev1.Series
	points := 0
	for _, name := range ledgerNames() {
		err := r.store.ViewDerived(ctx, r.ledgerSelector(name), func(stored []metricstore.DerivedSeries) error {
			slices.SortFunc(stored, metricstore.InStorageOrder)

			for _, s := range stored {
				series := r.ledgerSeries(s, start)
				points += len(series.GetTimes())
				if points > maxFamilyPoints {
					return metricstore.ErrTooManyValues
				}
				if len(series.GetTimes()) > 0 {
					out = append(out, series)
				}
			}
			return ctx.Err()
		})
		if errors.Is(err, metricstore.ErrTooManyValues) {
			r.out.Warnings = append(r.out.Warnings, "The request ledger has too many points in this time range. Causes were ranked by their symptoms.")
			return nil
		}
		if err != nil {
			return err
		}
	}

	r.out.Series = append(r.out.Series, out...)
	return nil
}

// ledgerNames returns the names of the series in the request ledger and in the provisional one.
func ledgerNames() []string {
	names := []string{spanseries.ProvisionalSeconds}
	for _, name := range []string{spanseries.Entries, spanseries.ChargedEntries, spanseries.ChargedSeconds, spanseries.ChargedCalls} {
		names = append(names, name, spanseries.Provisional(name))
	}
	return names
}

// ledgerSelector selects the series with a name that belong to the entries that the request needs.
func (r *reader) ledgerSelector(name string) selector {
	all := selector(metricstore.Selector(name))
	if !r.in.GetExclusive() {
		return all
	}
	return all.and(selector{{serviceMatcher(labels.MatchRegexp, r.in.GetServices())}})
}

func (r *reader) ledgerSeries(s metricstore.DerivedSeries, start int64) *evidencev1.Series {
	out := &evidencev1.Series{
		Id:         s.Labels.Hash(),
		Signal:     string(evidence.Ledger),
		Name:       s.Labels.Get(model.MetricNameLabel),
		Attributes: s.Labels.Map(),
	}
	delete(out.Attributes, model.MetricNameLabel)

	name, _ := spanseries.CutProvisional(out.GetName())
	class := spanseries.Classify(s.Labels.Get)

	if isTimed := !class.Failed && !class.Excluded && !class.LongRunning; isTimed && name == spanseries.Entries {
		for t, h := range s.Histograms(start, r.end) {
			if h.Count > 0 {
				out.Times = append(out.Times, t)
				out.Values = append(out.Values, h.Count)
				out.Durations = append(out.Durations, coarseDurations(h))
			}
		}
		return out
	}

	r.windows = r.windows[:0]
	s.AddTo(&r.windows, start, r.end)

	out.Times = make([]int64, 0, len(r.windows))
	out.Values = make([]float64, 0, len(r.windows))

	for _, w := range r.windows {
		if w.Count > 0 {
			out.Times = append(out.Times, w.Time)
			out.Values = append(out.Values, w.Count)
		}
	}
	return out
}

// coarseDurations returns h with the buckets of evidence.Bucket.
func coarseDurations(h *histogram.FloatHistogram) *evidencev1.Durations {
	const merged = 1 << spanseries.Schema / evidence.BucketsPerOctave

	out := &evidencev1.Durations{}
	add := func(index int32, count float64) {
		index = min(max(index, evidence.MinBucket), evidence.MaxBucket)

		switch last := len(out.GetIndexes()) - 1; {
		case count <= 0:
		case last >= 0 && out.GetIndexes()[last] == index:
			out.Counts[last] += count
		default:
			out.Indexes = append(out.Indexes, index)
			out.Counts = append(out.Counts, count)
		}
	}

	add(evidence.MinBucket, h.ZeroCount)

	var index int32
	counts := h.PositiveBuckets

	for _, span := range h.PositiveSpans {
		index += span.Offset
		for _, count := range counts[:span.Length] {
			add(int32(math.Ceil(float64(index)/merged)), count)

			index++
		}

		counts = counts[span.Length:]
	}
	return out
}
