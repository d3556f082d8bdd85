package tree

// Request is the subtree of spans with which one service handles one request.
type Request struct {
	// Root is the local root; see Tree.LocalRoot.
	Root int32
	// Self is the time in nanoseconds during which the root ran and no call or wait for a connection
	// was in progress. The network and queueing time of a call is not included.
	Self uint64
	// OwnError reports that the request failed although none of its calls did.
	OwnError bool

	waitedUntil uint64 // end of the waits that have been subtracted from Self
}

// Workload computes self times and requests, reusing its buffers. The zero value is ready to use.
type Workload struct {
	// Self is each span's duration not covered by any child.
	Self []uint64
	// RequestOf maps each span to an index into Requests, or None if its local root is missing.
	RequestOf []int32
	// Requests is sorted by start.
	Requests []Request
}

// Measure fills w from t.
func (w *Workload) Measure(t *Tree) {
	w.Self = w.Self[:0]
	w.RequestOf = w.RequestOf[:0]
	w.Requests = w.Requests[:0]
	for i := range t.Spans {
		w.Self = append(w.Self, t.selfTime(int32(i)))
		w.RequestOf = append(w.RequestOf, unknown)
	}

	for _, i := range t.Order {
		if t.LocalRoot(i) {
			w.RequestOf[i] = int32(len(w.Requests))
			s := &t.Spans[i]
			w.Requests = append(w.Requests, Request{Root: i, Self: s.End - s.Start, OwnError: s.Error, waitedUntil: s.Start})
		}
	}

	for _, i := range t.Order {
		w.assign(t, i)
	}

	for _, i := range t.Order {
		w.accumulate(t, i)
	}
}

// unknown marks a span that has not been assigned to a request yet.
const unknown = None - 1

// assign maps i and its unassigned ancestors to the request of the nearest assigned ancestor, so that
// each edge is traversed once.
func (w *Workload) assign(t *Tree, i int32) {
	at, request := i, None
	for at != None && w.RequestOf[at] == unknown {
		at = t.Parent[at]
	}
	if at != None {
		request = w.RequestOf[at]
	}

	for ; i != at; i = t.Parent[i] {
		w.RequestOf[i] = request
	}
}

// accumulate applies span i to the request that waited for it, if any. It must be called in Order.
func (w *Workload) accumulate(t *Tree, i int32) {
	request := w.RequestOf[i]
	s := &t.Spans[i]
	p := t.Parent[i]
	isWait := s.Kind.Sends() || s.Connect
	if request != None && isWait {
		r := &w.Requests[request]
		r.subtractWait(t, s)
		r.OwnError = r.OwnError && !s.Failed && i != r.Root
	}

	if p != None && w.RequestOf[p] != None && w.RequestOf[p] != request {
		caller := &w.Requests[w.RequestOf[p]]
		if !t.Spans[p].Kind.Sends() { // the call has no client span
			caller.subtractWait(t, s)
		}

		caller.OwnError = caller.OwnError && !s.Error
	}
}

func (r *Request) subtractWait(t *Tree, wait *Span) {
	if from, to := max(wait.Start, r.waitedUntil), min(wait.End, t.Spans[r.Root].End); from < to {
		r.Self -= to - from
		r.waitedUntil = to
	}
}

// LocalRoot reports whether span i is an entry point of its service: a server, consumer or root
// span, or one whose parent is in another service. Opening a connection is not a request.
func (t *Tree) LocalRoot(i int32) bool {
	s, p := &t.Spans[i], t.Parent[i]
	if s.Connect {
		return false
	}

	if s.Kind.Receives() {
		return true
	}
	if p == None {
		return s.Parent.IsZero()
	}
	return t.Spans[p].Service != s.Service
}

// selfTime sweeps the children of i, which are sorted by start.
func (t *Tree) selfTime(i int32) uint64 {
	s := &t.Spans[i]
	self, from := s.End-s.Start, s.Start
	for _, c := range t.Children(i) {
		lo, hi := max(t.Spans[c].Start, from), min(t.Spans[c].End, s.End)
		if lo < hi {
			self -= hi - lo
			from = hi
		}
	}
	return self
}
