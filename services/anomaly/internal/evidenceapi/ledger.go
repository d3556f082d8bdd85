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

// entryID identifies an entry operation.
type entryID struct{ service, name, kind string }

func entryOf(ls labels.Labels) entryID {
	return entryID{ls.Get(spanseries.Service), ls.Get(spanseries.SpanName), ls.Get(spanseries.SpanKind)}
}

// readLedger adds the stored series of the request ledger to the response, each with its labels as
// attributes. The values are the increments, which for a histogram are those of its count.
//
// Outcomes are rare, so they are read for all entries. In a large tenant, time and calls are read only
// for the entries that an affected service takes part in.
func (r *reader) readLedger(ctx context.Context) error {
	start, err := r.derivedStart(ctx, entity.Traces)
	if err != nil {
		return err
	}

	timed, err := r.timedEntries(ctx)
	if err != nil {
		return err
	}

	var out []*evidencev1.Series
	points := 0
	for _, name := range []string{spanseries.Entries, spanseries.ChargedEntries, spanseries.ChargedSeconds, spanseries.ChargedCalls} {
		isLimited := timed != nil && (name == spanseries.ChargedSeconds || name == spanseries.ChargedCalls)
		err := r.store.ViewDerived(ctx, metricstore.Selector(name), func(stored []metricstore.DerivedSeries) error {
			for _, s := range stored {
				if e := entryOf(s.Labels); r.isExcluded(e.service) || isLimited && !timed[e] {
					continue
				}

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

func (r *reader) isExcluded(service string) bool {
	return r.in.GetExclusive() && !slices.Contains(r.in.GetServices(), service)
}

// timedEntries returns the entries whose time and calls are read, or nil for all.
func (r *reader) timedEntries(ctx context.Context) (map[entryID]bool, error) {
	var active []labels.Labels
	err := r.store.ViewDerived(ctx, metricstore.Selector(spanseries.ChargedCalls, spanseries.Failed, ""), func(stored []metricstore.DerivedSeries) error {
		for _, s := range stored {
			if len(stored) > maxSubjects && s.Increased(r.in.GetRange().GetStart(), r.end) {
				active = append(active, s.Labels)
			}
		}
		return nil
	})
	if err != nil || len(active) <= maxSubjects || r.in.GetExclusive() {
		return nil, err
	}

	focus, err := r.focus()
	affected := focus.services[:focus.affected]

	timed := map[entryID]bool{}
	for _, ls := range active {
		if slices.Contains(affected, ls.Get(spanseries.Owner)) || slices.Contains(affected, ls.Get(spanseries.Client)) {
			timed[entryOf(ls)] = true
		}
	}

	r.restrict("charges", maxSubjects, affected)
	return timed, err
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
