package spancount

import (
	"bytes"
	"encoding/json"
)

// Erase removes the text of a tenant from the journal, and deletes the facts of the tenant in the
// next Flush. Later spans of its traces count as new traces. Erase must be called between rounds,
// after the journal has been synced.
func (c *Counter) Erase(tenant string) error {
	c.facts.deleteTenant(tenantKey(c.salt, tenant))

	// Recounting a trace would write its cached symbols again.
	c.traces = traceStore{journal: c.journal, salt: c.salt}

	// Only symbols have text. The traces that refer to an erased symbol are unreadable.
	return c.journal.Erase(func(value []byte) bool { return isSymbolOf(tenant, value) })
}

// isSymbolOf reports whether a value of the journal is a symbol that may belong to the tenant. Stored
// variants may lack the tenant.
func isSymbolOf(tenant string, value []byte) bool {
	var fields struct{ Tenant string }
	if !bytes.HasPrefix(value, []byte(`{"`)) || json.Unmarshal(value, &fields) != nil {
		return false
	}

	return fields.Tenant == tenant || fields.Tenant == ""
}

func (t *factTable) deleteTenant(tenant uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for key := range t.byTenant[tenant] {
		delete(t.all, key)
		t.dirty[key] = nil
	}

	delete(t.byTenant, tenant)
}
