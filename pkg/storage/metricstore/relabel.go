package metricstore

import (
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
		for _, from := range x.tenant.derived.Select(Selector(in.GetName(), in.GetLabel(), in.GetFrom())...) {
			to := labels.NewBuilder(from.Labels).Set(in.GetLabel(), in.GetTo()).Labels()
			x.addCounter(r, from, from.Labels, -1)
			x.addCounter(r, from, to, 1)
		}
	}
	x.check(r.Close())
}

// addCounter adds a multiple of the increments of a counter to the series with the given labels.
func (x *transaction) addCounter(r *pointdb.Reader, from pointdb.Series, to labels.Labels, factor float64) {
	for p := range r.Points(from, -1, pointdb.MaxTime, 1) {
		if p.H == nil {
			x.rows.AddIncrement(to, p.Time, pointdb.Value{F: factor * p.F})
		}
	}
}
