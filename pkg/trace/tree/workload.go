package tree

// Request is the subtree of spans with which one service handles one request.
type Request struct {
	// Root is the local root; see Tree.LocalRoot.
	Root int32
	// Self is the total self time in nanoseconds, excluding outgoing calls that have no child span.
	Self uint64
	// OwnError reports that the request failed although none of its calls did.
	OwnError bool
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
	w.Self, w.RequestOf, w.Requests = w.Self[:0], w.RequestOf[:0], w.Requests[:0]
	for i := range t.Spans {
		w.Self, w.RequestOf = append(w.Self, t.selfTime(int32(i))), append(w.RequestOf, unknown)
	}
	for _, i := range t.Order {
		if t.LocalRoot(i) {
			w.RequestOf[i] = int32(len(w.Requests))
			s := &t.Spans[i]
			w.Requests = append(w.Requests, Request{Root: i, OwnError: s.Error})
		}
	}
	for _, i := range t.Order {
		w.assign(t, i)
	}
	for i := range t.Spans {
		w.accumulate(t, int32(i))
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

// accumulate applies the self time and error status of span i to the affected requests.
func (w *Workload) accumulate(t *Tree, i int32) {
	request, s := w.RequestOf[i], &t.Spans[i]
	if request != None && (!s.Kind.Sends() || len(t.Children(i)) > 0) {
		w.Requests[request].Self += w.Self[i]
	}
	if !s.Error {
		return
	}
	// Attribute a failed call to the callee, even if that is uninstrumented.
	p := t.Parent[i]
	switch {
	case p != None && w.RequestOf[p] != None && w.RequestOf[p] != request:
		w.Requests[w.RequestOf[p]].OwnError = false
	case request != None && s.Kind.Sends() && i != w.Requests[request].Root:
		w.Requests[request].OwnError = false
	}
}

// LocalRoot reports whether span i is an entry point of its service: a server, consumer or root
// span, or one whose parent is in another service.
func (t *Tree) LocalRoot(i int32) bool {
	s, p := &t.Spans[i], t.Parent[i]
	return s.Kind.Receives() || s.Parent.IsZero() && p == None || p != None && t.Spans[p].Service != s.Service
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
