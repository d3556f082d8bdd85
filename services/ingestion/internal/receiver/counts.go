package receiver

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/triflow/triflow/pkg/tenant"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// maxCountedTenants bounds RequestCounts, whose tenants include those of rejected requests. Further
// tenants appear only in the total.
const maxCountedTenants = 100_000

// RequestCounts counts requests and rejected items since startup. Requests of an unknown tenant are
// attributed to the default tenant. The zero value is ready for concurrent use.
type RequestCounts struct {
	mu      sync.Mutex // guards the fields below
	total   counts
	tenants map[string]*counts
}

type counts struct {
	requests uint64
	rejected map[string]uint64 // items by reason
}

func (r *RequestCounts) addRequest(tenant string) {
	r.update(tenant, func(c *counts) { c.requests++ })
}

func (r *RequestCounts) addRejected(tenant, reason string, items int) {
	r.update(tenant, func(c *counts) {
		if c.rejected == nil {
			c.rejected = make(map[string]uint64)
		}

		c.rejected[reason] += uint64(items)
	})
}

func (r *RequestCounts) update(name string, change func(*counts)) {
	name = cmp.Or(validTenant(name), tenant.Default)
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.total)
	c := r.tenants[name]
	if c == nil {
		if len(r.tenants) >= maxCountedTenants {
			return
		}
		if r.tenants == nil {
			r.tenants = make(map[string]*counts)
		}

		c = new(counts)
		r.tenants[strings.Clone(name)] = c
	}
	change(c)
}

// validTenant returns name, or "" if it is invalid.
func validTenant(name string) string {
	if tenant.Validate(name) != nil {
		return ""
	}
	return name
}

// Total returns the requests of all tenants, including rejected ones, and their rejected items
// sorted by reason.
func (r *RequestCounts) Total() (requests uint64, rejected []*ingestionv1.RejectedCount) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.total.list()
}

// Tenant is like Total for one tenant.
func (r *RequestCounts) Tenant(name string) (requests uint64, rejected []*ingestionv1.RejectedCount) {
	r.mu.Lock()
	defer r.mu.Unlock()

	tenantCounts := r.tenants[name]
	if tenantCounts == nil {
		tenantCounts = new(counts)
	}
	return tenantCounts.list()
}

func (c *counts) list() (requests uint64, rejected []*ingestionv1.RejectedCount) {
	for _, reason := range slices.Sorted(maps.Keys(c.rejected)) {
		rejected = append(rejected, &ingestionv1.RejectedCount{Reason: reason, Items: c.rejected[reason]})
	}
	return c.requests, rejected
}
