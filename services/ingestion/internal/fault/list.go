package fault

import (
	"fmt"
	"strconv"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// Query selects a page of faults.
type Query struct {
	Tenant string
	// Shared adds the faults that have no tenant.
	Shared bool
	// Class is an optional filter.
	Class ingestionv1.FaultClass
	// Cursor comes from the previous page. It is empty for the first page.
	Cursor string
	// Limit is the page size, at least 1.
	Limit int
}

// List returns a page of faults, newest first, and the next cursor ("" on the last page). A fault
// reported again during pagination moves to the front and may be missed, but none is listed twice.
// List fails only for an invalid cursor.
func (r *Registry) List(q Query) (page []Fault, next string, err error) {
	below := ^uint64(0)
	if q.Cursor != "" {
		if below, err = strconv.ParseUint(q.Cursor, 10, 64); err != nil {
			return nil, "", fmt.Errorf("invalid cursor %q", q.Cursor)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	for e := r.recent.Front(); e != nil; e = e.Next() {
		f := e.Value.(*Fault)
		if f.rank >= below || !q.matches(f) {
			continue
		}
		if len(page) == q.Limit {
			return page, strconv.FormatUint(page[len(page)-1].rank, 10), nil
		}

		page = append(page, *f)
	}
	return page, "", nil
}

// matches reports whether f is visible to the tenant of q and has the requested class.
func (q Query) matches(f *Fault) bool {
	if q.Class != ingestionv1.FaultClass_FAULT_CLASS_UNSPECIFIED && f.Class != q.Class {
		return false
	}
	if f.Tenant == q.Tenant {
		return true
	}
	return q.Shared && f.Tenant == ""
}
