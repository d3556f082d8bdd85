package evidenceapi

import (
	"context"

	"github.com/prometheus/common/model"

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

	points := 0
	add := func(stored []metricstore.DerivedSeries) error {
		for _, s := range stored {
			var windows spanseries.Windows
			s.AddTo(&windows, start, r.end)

			points += len(windows)
			if points > maxFamilyPoints {
				return metricstore.ErrTooManyValues
			}
			if out := ledgerSeries(s, windows); len(out.GetTimes()) > 0 {
				r.out.Series = append(r.out.Series, out)
			}
		}
		return ctx.Err()
	}

	for _, name := range []string{spanseries.Entries, spanseries.ChargedSeconds, spanseries.ChargedCalls, spanseries.ChargedEntries} {
		if err := r.store.ViewDerived(ctx, metricstore.Selector(name), add); err != nil {
			return err
		}
	}
	return nil
}

func ledgerSeries(s metricstore.DerivedSeries, windows spanseries.Windows) *evidencev1.Series {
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
