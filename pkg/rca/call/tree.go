package call

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// tree is a trace with the children of each span.
type tree struct {
	*evidence.Trace
	children [][]int
	// calls is true for an outgoing call or a wait for a connection, and for the spans of the same process below one.
	calls []bool
}

func newTree(trace *evidence.Trace) *tree {
	t := &tree{Trace: trace, children: make([][]int, len(trace.Spans)), calls: make([]bool, len(trace.Spans))}

	for i := range trace.Spans {
		s := &trace.Spans[i]
		t.calls[i] = s.Kind == int(otlp.KindClient) || s.Kind == int(otlp.KindProducer) || s.Connect || s.Peer != ""

		if s.Parent >= 0 {
			t.children[s.Parent] = append(t.children[s.Parent], i)
			t.calls[i] = t.calls[i] || t.calls[s.Parent] && !t.isRequest(i)
		}
	}
	return t
}

func (t *tree) isCall(i int) bool { return t.calls[i] }

// isRequest reports whether span i is the first with which a service handles a call or a message.
func (t *tree) isRequest(i int) bool {
	s := &t.Spans[i]

	switch {
	case s.Kind == int(otlp.KindClient), s.Kind == int(otlp.KindProducer), s.Connect:
		return false
	case s.Parent < 0:
		return !s.Orphan || s.Kind == int(otlp.KindServer) || s.Kind == int(otlp.KindConsumer)
	}

	parent := &t.Spans[s.Parent]
	return parent.Entity != s.Entity || parent.Kind == int(otlp.KindProducer) && s.Kind == int(otlp.KindConsumer)
}

func (t *tree) isOutermostCall(i int) bool { return t.calls[i] && t.outermostCall(i) == i }

// outermostCall returns the call that encloses span i in the same process, or i.
func (t *tree) outermostCall(i int) int {
	for {
		parent := t.Spans[i].Parent
		if parent < 0 || !t.calls[parent] || t.isRequest(i) || t.Spans[parent].Entity != t.Spans[i].Entity {
			return i
		}

		i = parent
	}
}

// localSpans returns span i and its descendants in the same request, with parents before their children.
func (t *tree) localSpans(i int) []int {
	spans := []int{i}

	for next := 0; next < len(spans); next++ {
		for _, child := range t.children[spans[next]] {
			if t.Spans[child].Entity == t.Spans[i].Entity && !t.isRequest(child) {
				spans = append(spans, child)
			}
		}
	}
	return spans
}

// backends returns the requests that span i passed on without a client span.
func (t *tree) backends(i int) (requests []int) {
	for _, child := range t.children[i] {
		if t.isRequest(child) && t.Spans[child].Kind != int(otlp.KindConsumer) {
			requests = append(requests, child)
		}
	}
	return requests
}

// unansweredPeer returns the target of call i, or "" if that sent a span for it.
func (t *tree) unansweredPeer(i int) (peer string) {
	for _, j := range t.localSpans(i) {
		if len(t.backends(j)) > 0 {
			return ""
		}

		if s := &t.Spans[j]; s.Peer != "" && (!s.Connect || peer == "") {
			peer = s.Peer
		}
	}

	if isUnnamed := peer == "" || entity.Identified(peer) != peer; isUnnamed {
		return entity.Unidentified(t.Spans[i].Entity, "")
	}
	return peer
}

// routeOf returns the name of request i. Behind a sidecar, that is the name of the span of the application.
func (t *tree) routeOf(i int) string {
	for _, child := range t.children[i] {
		if s := &t.Spans[child]; s.Kind == int(otlp.KindServer) && s.Entity == t.Spans[i].Entity {
			return t.routeOf(child)
		}
	}
	return t.Spans[i].Name
}

func (t *tree) hasFailure(spans []int) bool {
	return slices.ContainsFunc(spans, func(i int) bool { return t.Spans[i].Failed })
}

// errorOf returns the most specific error of some spans, and the innermost application frame.
func (t *tree) errorOf(spans []int) (text, frame string) {
	for _, i := range spans {
		s := &t.Spans[i]
		frame = cmp.Or(s.Frame, frame)

		if symptom.Specificity(s.Error) > symptom.Specificity(text) {
			text = s.Error
		}
	}
	return text, frame
}

// covered returns the time of span i during which any of some other spans was in progress.
func (t *tree) covered(i int, others []int) (total time.Duration) {
	others = slices.Clone(others)
	slices.SortFunc(others, func(a, b int) int { return cmp.Compare(t.Spans[a].Offset, t.Spans[b].Offset) })

	cursor, limit := t.Spans[i].Offset, t.Spans[i].Offset+t.Spans[i].Duration

	for _, j := range others {
		start, end := max(cursor, t.Spans[j].Offset), min(limit, t.Spans[j].Offset+t.Spans[j].Duration)

		if end > start {
			total += end - start
			cursor = end
		}
	}
	return total
}

// selfTimes adds the time that each internal span of request i spent outside its descendants, by name.
func (t *tree) selfTimes(i int, seconds map[string]float64) {
	for _, j := range t.localSpans(i)[1:] {
		s := &t.Spans[j]

		if !t.calls[j] && s.Kind != int(otlp.KindServer) {
			below := append(t.localSpans(j)[1:], t.backends(j)...)
			seconds[s.Name] += (s.Duration - t.covered(j, below)).Seconds()
		}
	}
}

// failsUpward reports whether span i or one of its ancestors failed.
func (t *tree) failsUpward(i int) bool {
	for i >= 0 && !t.Spans[i].Failed {
		i = t.Spans[i].Parent
	}
	return i >= 0
}
