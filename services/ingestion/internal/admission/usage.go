package admission

import (
	"cmp"
	"maps"
	"slices"
	"time"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// Usage is a snapshot of a tenant's limits and counters.
type Usage struct {
	*ingestionv1.Tenant
	Allowances []Allowance
}

// Usage returns all tenants, ordered by descending recent volume.
func (ctrl *Controller) Usage(now time.Time) []Usage {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()
	ctrl.rotate(now)

	busiest := slices.SortedFunc(maps.Values(ctrl.tenants), compareUsage)
	all := make([]Usage, 0, len(busiest))
	for _, t := range busiest {
		m := &ingestionv1.Tenant{
			Name: t.name, RequestsPerSecond: t.limit.RequestsPerSecond, ItemsPerSecond: t.limit.ItemsPerSecond, BytesPerSecond: t.limit.BytesPerSecond,
			InFlightBytes: uint64(t.held), InFlightShareBytes: uint64(ctrl.share(t)), Accepted: t.accepted, RecentBytes: uint64(t.recentBytes()),
		}
		for r, n := range t.rejected {
			if n > 0 {
				m.Rejected = append(m.Rejected, &ingestionv1.RejectedCount{Reason: Reason(r).String(), Items: n})
			}
		}

		all = append(all, Usage{m, t.allowances(ctrl.settings.Burst)})
	}
	return all
}

// compareUsage orders tenants by descending recent bytes, then by descending accepted count and then
// by name.
func compareUsage(a, b *tenantState) int {
	if c := cmp.Compare(b.recentBytes(), a.recentBytes()); c != 0 {
		return c
	}
	if c := cmp.Compare(b.accepted, a.accepted); c != 0 {
		return c
	}
	return cmp.Compare(a.name, b.name)
}

func (t *tenantState) recentBytes() (bytes float64) {
	for s := range numSignals {
		bytes += t.previous[s] + t.current[s]
	}
	return bytes
}
