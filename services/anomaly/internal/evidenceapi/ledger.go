package evidenceapi

import (
	"context"
	"errors"
	"math"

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

	// The series of all names share their blocks on disk, so they are read in one pass.
	err = r.store.ViewDerived(ctx, r.ledgerSelector(), func(stored []metricstore.DerivedSeries) error {
		points := 0

		for _, s := range stored {
			series := r.ledgerSeries(s, start)
			if series == nil {
				continue
			}

			points += len(series.GetTimes())
			if points > maxFamilyPoints {
				return metricstore.ErrTooManyValues
			}

			out = append(out, series)
		}
		return ctx.Err()
	})
	if errors.Is(err, metricstore.ErrTooManyValues) {
		r.out.Warnings = append(r.out.Warnings, "The request ledger has too many points in this time range. Causes were ranked by their symptoms.")
		return nil
	}

	r.out.Series = append(r.out.Series, out...)
	return err
}

// ledgerNames returns the names of the series in the request ledger and in the provisional one.
func ledgerNames() []string {
	names := []string{spanseries.ProvisionalSeconds}
	for _, name := range []string{spanseries.Entries, spanseries.ChargedEntries, spanseries.ChargedSeconds, spanseries.ChargedCalls} {
		names = append(names, name, spanseries.Provisional(name))
	}
	return names
}

// ledgerSelector selects the series of the entries that the request needs.
func (r *reader) ledgerSelector() (all selector) {
	for _, name := range ledgerNames() {
		all = append(all, metricstore.Selector(name)...)
	}

	if !r.in.GetExclusive() {
		return all
	}
	return all.and(selector{{serviceMatcher(r.in.GetServices())}})
}

// ledgerSeries returns the points of s after a time, or nil if there are none. Most series of failures have none.
func (r *reader) ledgerSeries(s metricstore.DerivedSeries, start int64) *evidencev1.Series {
	sums := s.Sums(start, r.end)
	if len(sums) == 0 {
		return nil
	}

	out := &evidencev1.Series{
		Id:         s.Labels.Hash(),
		Signal:     string(evidence.Ledger),
		Name:       s.Labels.Get(model.MetricNameLabel),
		Attributes: map[string]string{},
		Times:      make([]int64, len(sums)),
		Values:     make([]float64, len(sums)),
	}

	s.Labels.Range(func(l labels.Label) {
		if l.Name != model.MetricNameLabel {
			out.Attributes[l.Name] = l.Value
		}
	})

	for i, sum := range sums {
		out.Times[i] = sum.Time
		out.Values[i] = sum.Count
	}

	if name, _ := spanseries.CutProvisional(out.GetName()); name == spanseries.Entries && isTimed(s.Labels) {
		for _, h := range s.Histograms(start, r.end) {
			out.Durations = append(out.Durations, coarseDurations(h))
		}
	}
	return out
}

// isTimed reports whether detection judges the durations of the entries with some labels.
func isTimed(ls labels.Labels) bool {
	class := spanseries.Classify(ls.Get)
	return !class.Failed && !class.Excluded && !class.LongRunning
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
