package metricstore

import (
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// relabel moves the increments that counters had before the transaction to other series. It does
// not change the ledger or the number of series with data, so the series limit does not apply.
func (x *transaction) relabel(relabels []*anomalyv1.Relabel) {
	if len(relabels) == 0 {
		return
	}
	r, err := x.tenant.derived.NewReader()
	if !x.check(err) {
		return
	}
	for _, in := range relabels {
		for _, from := range x.tenant.derived.Select(relabelMatchers(in)) {
			to := labels.NewBuilder(from.Labels).Set(in.GetLabel(), in.GetTo()).Labels()
			for p := range r.Points(from, -1, pointdb.MaxTime, 1) {
				if p.H == nil {
					x.rows.AddIncrement(from.Labels, p.Time, pointdb.Value{F: -p.F})
					x.rows.AddIncrement(to, p.Time, p.Value)
				}
			}
		}
	}
	x.check(r.Close())
}

// relabelMatchers selects the series whose increments r moves.
func relabelMatchers(r *anomalyv1.Relabel) []*labels.Matcher {
	return []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, r.GetName()),
		labels.MustNewMatcher(labels.MatchEqual, r.GetLabel(), r.GetFrom()),
	}
}
