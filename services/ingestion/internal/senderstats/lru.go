package senderstats

import (
	"container/list"
	"time"
)

// lru is a bounded table of rows that evicts the least recently used among the tenants that hold
// at least an equal share.
type lru struct {
	limit   int
	known   map[string]*list.Element
	recent  *list.List            // of *row, most recent first
	tenants map[string]tenantRows // only those with rows
}

type tenantRows struct {
	held    int
	evicted uint64
}

func newLRU(limit int) lru {
	return lru{limit: limit, known: map[string]*list.Element{}, recent: list.New(), tenants: map[string]tenantRows{}}
}

// find returns the row for key, or nil, and marks it as most recent.
func (l *lru) find(now time.Time, key []byte) *row {
	e, ok := l.known[string(key)]
	if !ok {
		return nil
	}
	l.recent.MoveToFront(e)
	r := e.Value.(*row)
	if now.After(r.last) { // ignore backward clock steps
		r.last = now
	}
	return r
}

// put inserts a new row.
func (l *lru) put(r *row) *row {
	l.known[r.key] = l.recent.PushFront(r)
	t := l.tenants[r.tenant]
	t.held++
	l.tenants[r.tenant] = t
	if len(l.known) > l.limit {
		l.evict()
	}
	return r
}

func (l *lru) evict() {
	e := l.recent.Back()
	for l.tenants[e.Value.(*row).tenant].held*len(l.tenants) < len(l.known) {
		e = e.Prev()
	}

	r := l.recent.Remove(e).(*row)
	delete(l.known, r.key)
	if t := l.tenants[r.tenant]; t.held > 1 {
		l.tenants[r.tenant] = tenantRows{held: t.held - 1, evicted: t.evicted + 1}
	} else {
		delete(l.tenants, r.tenant)
	}
}

// rows returns all rows, most recent first.
func (l *lru) rows() []*row {
	all := make([]*row, 0, len(l.known))
	for e := l.recent.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*row))
	}
	return all
}
