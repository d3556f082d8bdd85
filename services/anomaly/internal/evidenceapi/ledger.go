package evidenceapi

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/common/model"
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
	for _, name := range []string{spanseries.Entries, spanseries.ChargedEntries, spanseries.ChargedSeconds, spanseries.ChargedCalls} {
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

// ledgerSelector selects the series with a name that belong to the entries that the request needs.
func (r *reader) ledgerSelector(name string) selector {
	all := selector(metricstore.Selector(name))
	if !r.in.GetExclusive() {
		return all
	}
	return all.and(selector{{serviceMatcher(labels.MatchRegexp, r.in.GetServices())}})
}

func (r *reader) ledgerSeries(s metricstore.DerivedSeries, start int64) *evidencev1.Series {
	var windows spanseries.Windows
	s.AddTo(&windows, start, r.end)

	out := &evidencev1.Series{
		Id:         s.Labels.Hash(),
		Signal:     string(evidence.Ledger),
		Name:       s.Labels.Get(model.MetricNameLabel),
		Attributes: s.Labels.Map(),
	}
	delete(out.Attributes, model.MetricNameLabel)

	for _, w := range windows {
		if w.Count > 0 {
			out.Times = append(out.Times, w.Time)
			out.Values = append(out.Values, w.Count)
		}
	}
	return out
}

// readEntries adds the error ratio and the mean duration of each entry operation to the response.
func (r *reader) readEntries(ctx context.Context) error {
	return r.readFamilies(ctx, entity.Traces, family{
		matchers: metricstore.Selector(spanseries.Entries, spanseries.Excluded, ""),
		subject:  byOperation,
		ratio:    evidence.Errors,
		mean:     evidence.Latency,
	})
}
