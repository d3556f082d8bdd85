package membudget

import "slices"

// Tenants take turns when their large queries do not fit together. Otherwise, a tenant with many waiting queries
// would get almost all memory that becomes free.

// mustYield reports whether reserving more bytes would take the memory that an earlier query of another tenant waits
// for. Small queries and running large queries do not yield, and no query yields to a tenant that holds more memory.
// The caller must hold the mutex of the pool.
func (r *reservation) mustYield(bytes int64) bool {
	if r.hasLargeSlot || r.reservedBytes+bytes <= smallQueryBytes {
		return false
	}

	p := &r.budget.queries
	tenantBytes := p.tenants[r.tenant].bytes + bytes
	remainingBytes := r.limitBytes(100) - tenantBytes

	for _, waiting := range p.waiting {
		if waiting.tenant == r.tenant {
			break
		}

		holdsLess := p.tenants[waiting.tenant].bytes < tenantBytes
		if holdsLess && waiting.startBytes() > remainingBytes {
			return true
		}
	}
	return false
}

// endTurn moves the waiting queries of a tenant behind all others. The caller must hold p.mu.
func (p *queryPool) endTurn(tenant string) {
	var others, own []*reservation

	for _, r := range p.waiting {
		if r.tenant == tenant {
			own = append(own, r)
		} else {
			others = append(others, r)
		}
	}

	p.waiting = slices.Concat(others, own)
	p.notify()
}

// enqueue counts r as waiting until dequeue is called.
func (p *queryPool) enqueue(r *reservation) (dequeue func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.waiting = append(p.waiting, r)

	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		i := slices.Index(p.waiting, r)
		p.waiting = slices.Delete(p.waiting, i, i+1)
		p.notify()
	}
}
