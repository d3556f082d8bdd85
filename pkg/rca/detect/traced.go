package detect

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/meter"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Spans can look healthy while requests fail, so the request metrics of a traced service are tested for failures too.
// Failures that spans show are left to the ledger, which knows their owner and whether a retry repaired them.

// isTraced reports whether e is a window of a metric whose entity the ledger charges.
func (e Entry) isTraced() bool { return e.Coverage != meter.Untraced }

// hasRoomFor reports whether an entry can have a profile. The metrics of traced services must not evict the profiles of
// the ledger.
func (st *step) hasRoomFor(e Entry) bool {
	return !e.isTraced() || len(st.Profiles) < maxProfiles/2 || st.Profiles[profile.OperationOf(e.Entry)] != nil
}

// deferToSpans keeps the failures of a metric from being judged if spans show them, or if the ledger has paged for
// the same fault.
func (st *step) deferToSpans(o *observation) {
	if !o.isTraced() || o.Charges[0].Failed[o.Index] == 0 {
		return
	}

	if o.Coverage == meter.FailuresTraced {
		o.isJudged = false
	}

	page := st.findLedgerPage(o)
	if page == nil {
		return
	}

	// The metric fires first if spans are sampled or late. An alert that began much earlier is another fault.
	for _, a := range st.Alerts {
		if a.Metric != o.Metric || !a.Traced || a.Status == Resolved {
			continue
		}

		if page.Range.Start.Sub(a.Range.Start) > baseline.Smoothing+a.Step {
			return
		}

		a.Status = Resolved
		a.Closed = st.End
		a.Replaced = st.End

		maps.DeleteFunc(st.Tests, func(s Subject, _ *Test) bool { return a.concerns(s) })
	}

	o.isJudged = false
	o.isHarmed = true
}

// findLedgerPage returns an alert that has paged for requests that reach the entity of a metric during its window, or nil.
func (st *step) findLedgerPage(o *observation) *Alert {
	reachesEntity := func(m Member) bool { return m.Service == o.Entity || m.Before.Seconds(o.Entity) > 0 }

	for _, a := range st.Alerts {
		if a.Metric != "" || a.Severity == harm.Info || st.End.Sub(a.Range.End) > meter.Lookback(o.Step) {
			continue
		}

		if a.Owner == o.Entity || slices.ContainsFunc(a.Members, reachesEntity) {
			return a
		}
	}

	return nil
}
