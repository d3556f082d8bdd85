package harm

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// withSiblingHistory returns e, or a copy that begins with the requests of the busiest other entry of its
// service if e appeared later and failed at once. A request that fails before it is routed, as in a
// middleware, has a span name that successful requests never have.
func (f *Finder) withSiblingHistory(e *evidence.Entry) *evidence.Entry {
	first := evidence.Range{End: e.Times[min(len(e.Times), baseline.MinPoints)-1]}
	if e.Sum(Column(e, Failed, AllCharges(e)), first) == 0 {
		return e
	}

	earlier := evidence.Range{End: e.Times[0] - 1}
	var sibling *evidence.Entry
	for i := range f.snapshot.Entries {
		other := &f.snapshot.Entries[i]
		hasHistory := len(other.Times) > 0 && e.Times[0].Sub(other.Times[0]) >= baseline.MinHistory
		if other.Entity != e.Entity || other.Kind != e.Kind || !hasHistory {
			continue
		}
		if sibling == nil || other.Sum(other.Requests, earlier) > sibling.Sum(sibling.Requests, earlier) {
			sibling = other
		}
	}
	if sibling == nil {
		return e
	}

	n, _ := slices.BinarySearch(sibling.Times, e.Times[0])
	zeros := make([]float64, n)

	extended := *e
	extended.Times = slices.Concat(sibling.Times[:n], e.Times)
	extended.Requests = slices.Concat(sibling.Requests[:n], e.Requests)
	extended.Timed = slices.Concat(zeros, e.Timed)
	extended.Charges = slices.Clone(e.Charges)

	for i := range extended.Charges {
		for _, column := range extended.Charges[i].Columns() {
			*column = slices.Concat(zeros, *column)
		}
	}
	return &extended
}
