package critical

import (
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// finalChild returns the earliest-starting child that ended just before span i did, or tree.None.
func (w *walk) finalChild(i int32) int32 {
	t := w.tree
	for _, c := range t.Children(i) {
		if t.Timed(c) && t.Spans[c].End <= t.Spans[i].End+t.RoundingError(i) && w.endsNear(c, t.Spans[i].End) {
			return c
		}
	}
	return tree.None
}

// unawaited reports whether span i is a call that outlived its parent, while a mostly concurrent
// sibling explains when the parent ended.
func (w *walk) unawaited(i int32) bool {
	t := w.tree
	s, p := &t.Spans[i], t.Parent[i]
	if s.Kind != tree.Client || p == tree.None || s.End <= t.Spans[p].End+uint64(time.Millisecond) {
		return false
	}

	final, end := w.candidatesOf(p).final, t.Spans[p].End
	return final != tree.None && s.Start < end && t.Spans[final].Start < s.Start+(end-s.Start)/2
}

// skipUnawaited adjusts the start of the walk. If the trace ends in an unawaited call, it attributes
// the time since the end of the caller to that call and continues in the caller.
func (w *walk) skipUnawaited(at int32, now uint64) (int32, uint64) {
	for i := at; i != tree.None; i = w.tree.Parent[i] {
		if p := w.tree.Parent[i]; w.unawaited(i) && w.end(i) >= now && w.end(p) >= w.from[i] {
			w.visited[i] = true
			at, now = p, w.addSelfTime(i, w.end(p), now)
		}
	}
	return at, now
}
