package receipt

import "container/heap"

// window retains the latest size batches of one instance, by signing time.
//
// Invariant: every receipt ever added is in known or no later than floor. Replays and arrival order
// therefore do not affect the contents.
type window struct {
	size  int
	known map[Batch]*entry
	order byTime
	floor int64 // time of the newest evicted receipt
}

// entry holds one instance's receipts for one batch.
type entry struct {
	receipts []Receipt // one, or two with different digests
	latest   int64     // newest signing time seen
	index    int       // in window.order
}

type addResult uint8

const (
	duplicate addResult = iota // no new information
	stale                      // older than the window
	added
)

func (w *window) add(r Receipt) addResult {
	known := w.known[r.Batch]
	switch {
	case known != nil && known.receipts[0].Digest == r.Digest && r.Time <= known.latest:
		return duplicate
	case r.Time <= w.floor:
		return stale
	case known == nil:
		return w.insert(r)
	}
	if r.Time > known.latest {
		known.latest = r.Time
		heap.Fix(&w.order, known.index)
	}
	// Two digests prove equivocation. Keeping more would allow unbounded growth.
	if len(known.receipts) == 2 || known.receipts[0].Digest == r.Digest {
		return duplicate
	}

	known.receipts = append(known.receipts, r)
	return added
}

// insert adds a new batch and evicts the oldest if the window is full.
func (w *window) insert(r Receipt) addResult {
	e := &entry{receipts: []Receipt{r}, latest: r.Time}
	w.known[r.Batch] = e
	heap.Push(&w.order, e)
	if len(w.order) > w.size {
		oldest := heap.Pop(&w.order).(*entry)
		delete(w.known, oldest.receipts[0].Batch)
		w.floor = oldest.latest
		if oldest == e {
			return stale
		}
	}
	return added
}

// byTime is a min-heap ordered by entry.latest.
type byTime []*entry

func (b byTime) Len() int           { return len(b) }
func (b byTime) Less(i, j int) bool { return b[i].latest < b[j].latest }

func (b byTime) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].index, b[j].index = i, j
}

// Push implements heap.Interface.
func (b *byTime) Push(x any) {
	w := x.(*entry)
	w.index = len(*b)
	*b = append(*b, w)
}

// Pop implements heap.Interface.
func (b *byTime) Pop() any {
	last := len(*b) - 1
	w := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	return w
}
