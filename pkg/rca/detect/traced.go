package detect

import (
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/meter"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Spans can look healthy while requests fail, so the request metrics of a traced service are tested for failures too.
// Failures that spans show are left to the ledger, which knows their owner and whether a retry repaired them.
// The same applies to the metrics of a proxy in front of such a service. If a metric and the ledger both alert before
// either has claimed the failures, package group links them.

// isTraced reports whether e is a window of a metric whose requests the ledger charges.
func (e Entry) isTraced() bool { return e.Coverage != meter.Untraced }

// hasDurationsInSpans reports whether the ledger measures the same time as e. The time of a proxy also has the wait in
// front of its backend.
func (st *step) hasDurationsInSpans(e Entry) bool {
	_, isCharged := st.Meter.Charged[e.Entity]
	return e.isTraced() && isCharged
}

// hasRoomFor reports whether an entry can have a profile. The metrics of traced services must not evict the profiles of
// the ledger.
func (st *step) hasRoomFor(e Entry) bool {
	return !e.isTraced() || len(st.Profiles) < maxProfiles/2 || st.Profiles[profile.OperationOf(e.Entry)] != nil
}

// deferToSpans keeps the failures of a metric from being judged if the ledger has paged for them, or if spans show them.
func (st *step) deferToSpans(o *observation) {
	if o.Charges[0].Failed[o.Index] == 0 {
		return
	}

	own := st.findMetricAlert(o)
	pages := st.findLedgerPages(o)

	for _, page := range pages {
		if st.claim(page, o, own) {
			o.isJudged = false
			o.isHarmed = true
			return
		}
	}

	// Coverage compares whole metrics, so it also counts the failed spans of the routes that have paged.
	isHidden := len(pages) > 0 && st.hasHealthySpans(o)
	if o.Coverage == meter.FailuresTraced && own == nil && !isHidden {
		o.isJudged = false
	}
}

// claim reports whether the failures of o belong to a page of the ledger, because they have its route or began with it.
// The page then replaces own, the alert of the metric, which fires first if spans are sampled or late. An alert that began
// much earlier continues, because only it has the onset. own may be nil.
func (st *step) claim(page *Alert, o *observation, own *Alert) bool {
	hasRoute := slices.ContainsFunc(page.Members, func(m Member) bool { return o.countsRequestsOf(m.Operation) })
	isKnown := slices.Contains(page.Metered, o.operation)

	beganEarlier := own != nil && page.Range.Start.Sub(own.Range.Start) > baseline.Smoothing+own.Step
	isAtOnset := st.End.Sub(max(page.Opened, page.Burst)) <= meter.Lookback(o.Step)

	switch {
	case beganEarlier:
		return false
	case hasRoute, isKnown:
	case isAtOnset && o.isTraced() && o.hasUnusualFailures():
		page.Metered = append(page.Metered, o.operation)
	default:
		return false
	}

	if own != nil {
		own.Status = Resolved
		own.Closed = st.End
		own.Replaced = st.End

		maps.DeleteFunc(st.Tests, func(s Subject, _ *Test) bool { return own.concerns(s) })
	}
	return true
}

// countsRequestsOf reports whether the metric of o includes an operation of the ledger. The name of a span ends with
// its route, and a metric without routes includes all operations.
func (o *observation) countsRequestsOf(op profile.Operation) bool {
	route := o.operation.Name
	isSameRoute := route == "" || op.Name == route || strings.HasSuffix(op.Name, " "+route) || strings.HasSuffix(op.Name, "/"+route)

	return op.Service == o.Entity && isSameRoute
}

// hasUnusualFailures reports whether the share of failures in a window of a metric is at least twice the usual share.
func (o *observation) hasUnusualFailures() bool {
	usualShare := o.profile.Usual.Harmed(harm.Failed, o.Entity) / max(o.profile.Requests(harm.Failed), 1)

	return o.Charges[0].Failed[o.Index] >= 2*usualShare*o.Requests[o.Index]
}

// hasHealthySpans reports whether the current window of the ledger has requests of the route of o, and none has failed.
func (st *step) hasHealthySpans(o *observation) (hasRequests bool) {
	for _, e := range st.Entries {
		if !o.countsRequestsOf(profile.OperationOf(e.Entry)) {
			continue
		}

		for i := range e.Charges {
			if e.Charges[i].Failed[e.Index] > 0 {
				return false
			}
		}

		hasRequests = true
	}
	return hasRequests
}

// findMetricAlert returns the open alert that has the operation of o, or nil.
func (st *step) findMetricAlert(o *observation) *Alert {
	isOperation := func(m Member) bool { return m.Operation == o.operation }

	for _, a := range st.Alerts {
		if a.Traced && a.Status != Resolved && slices.ContainsFunc(a.Members, isOperation) {
			return a
		}
	}
	return nil
}

// findLedgerPages returns the alerts that have paged for requests that reach the entity of a metric. They are open, or
// have harm in the window of the metric. The last harm of an open alert can be old if spans are sampled or late.
func (st *step) findLedgerPages(o *observation) (pages []*Alert) {
	reachesEntity := func(m Member) bool { return m.Service == o.Entity || m.Before.Seconds(o.Entity) > 0 }

	for _, a := range st.Alerts {
		isOver := a.Status == Resolved && st.End.Sub(a.Range.End) > meter.Lookback(o.Step)
		if a.Metric != "" || a.Severity == harm.Info || isOver {
			continue
		}

		if a.Owner == o.Entity || slices.ContainsFunc(a.Members, reachesEntity) {
			pages = append(pages, a)
		}
	}
	return pages
}
