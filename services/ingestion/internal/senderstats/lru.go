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
func (s *lru) find(now time.Time, key []byte) *row {
	e, ok := s.known[string(key)]
	if !ok {
		return nil
	}
	s.recent.MoveToFront(e)
	r := e.Value.(*row)
	if now.After(r.last) { // ignore backward clock steps
		r.last = now
	}
	return r
}

// put inserts a new row.
func (s *lru) put(r *row) *row {
	if len(s.known) >= s.limit {
		oldest := s.recent.Remove(s.recent.Back()).(*row)
		delete(s.known, oldest.key)
		s.evicted++
	}
	s.known[r.key] = s.recent.PushFront(r)
	return r
}

// rows returns all rows, most recent first.
func (s *lru) rows() []*row {
	all := make([]*row, 0, len(s.known))
	for e := s.recent.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*row))
	}
	return all
}
