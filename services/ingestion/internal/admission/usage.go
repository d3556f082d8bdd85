package admission

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Usage is a snapshot of a tenant's limits and counters.
type Usage struct {
	Name       string
	Limit      Limit
	Allowances []Allowance
	// InFlight is the reserved memory and Share the guaranteed memory, in bytes.
	InFlight, Share int64
	Accepted        uint64
	Recent          uint64  // bytes accepted in the last 5 to 10 seconds
	Rejected        []Count // nonzero counts only
}

// Count is the number of items rejected for one reason. An unparsed request counts as one.
type Count struct {
	Reason Reason
	Items  uint64
}

// Usage returns all tenants, ordered by descending recent volume.
func (ctrl *Controller) Usage(now time.Time) []Usage {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()
	ctrl.rotate(now)
	busiest := slices.SortedFunc(maps.Values(ctrl.tenants), func(a, b *tenantState) int {
		return cmp.Or(cmp.Compare(b.recentBytes(), a.recentBytes()), cmp.Compare(b.accepted, a.accepted), cmp.Compare(a.name, b.name))
	})
	all := make([]Usage, 0, len(busiest))
	for _, t := range busiest {
		all = append(all, Usage{
			Name: t.name, Limit: t.limit, Allowances: t.allowances(ctrl.settings.Burst), InFlight: t.held, Share: int64(ctrl.share(t)),
			Accepted: t.accepted, Recent: uint64(t.recentBytes()), Rejected: t.counts(),
		})
	}
	return all
}

func (t *tenantState) recentBytes() (bytes float64) {
	for s := range numSignals {
		bytes += t.previous[s] + t.current[s]
	}
	return bytes
}

func (t *tenantState) counts() (all []Count) {
	for r, n := range t.rejected {
		if n > 0 {
			all = append(all, Count{Reason(r), n})
		}
	}
	return all
}
