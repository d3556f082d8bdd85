package senderstats

import (
	"container/list"
	"time"
)

// lru is a bounded table of rows that evicts the least recently used.
type lru struct {
	limit   int
	known   map[string]*list.Element
	recent  *list.List // of *row, most recent first
	evicted uint64
}

func newLRU(limit int) lru {
	return lru{limit: limit, known: map[string]*list.Element{}, recent: list.New()}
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
	if len(l.known) >= l.limit {
		oldest := l.recent.Remove(l.recent.Back()).(*row)
		delete(l.known, oldest.key)
		l.evicted++
	}
	l.known[r.key] = l.recent.PushFront(r)
	return r
}

// rows returns all rows, most recent first.
func (l *lru) rows() []*row {
	all := make([]*row, 0, len(l.known))
	for e := l.recent.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*row))
	}
	return all
}
