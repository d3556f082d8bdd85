package order

import (
	"iter"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Link records that span From caused span To.
type Link struct{ From, To int32 }

// Links resolves span links within t. linked yields the IDs that a span links to. Unknown IDs are
// ignored.
func Links(t *tree.Tree, linked func(span int32) iter.Seq[id.Span]) []Link {
	var at map[id.Span]int32
	var all []Link
	for _, i := range t.Order {
		for want := range linked(i) {
			if at == nil {
				at = make(map[id.Span]int32, len(t.Spans))
				for _, k := range slices.Backward(t.Order) { // the earliest span with an ID wins
					at[t.Spans[k].ID] = k
				}
			}
			if from, ok := at[want]; ok && from != i {
				all = append(all, Link{From: from, To: i})
			}
		}
	}
	return all
}

// MessageOf returns a key for the message that a span produced or consumed, based on OpenTelemetry
// semantic conventions, or "". attr returns the value of the first of keys that the span has.
func MessageOf(attr func(keys ...string) string) string {
	if name := attr(semconv.MessageID.Keys()...); name != "" {
		return attr(semconv.MessagingSystem.Keys()...) + "@" + name
	}
	return ""
}

// Messages infers links from each producer to the consumers of its message. message returns a
// span's unique message key, or "" if unknown.
func Messages(t *tree.Tree, message func(span int32) string) []Link {
	sent := make(map[string]int32)
	for _, i := range slices.Backward(t.Order) { // the earliest producer wins over retransmissions
		if t.Spans[i].Kind == tree.Producer {
			sent[message(i)] = i
		}
	}
	delete(sent, "")
	var all []Link
	for _, i := range t.Order {
		if t.Spans[i].Kind != tree.Consumer {
			continue
		}
		if from, ok := sent[message(i)]; ok && t.Parent[i] != from {
			all = append(all, Link{From: from, To: i})
		}
	}
	return all
}

// link records the links that point forward in time, which keeps the graph acyclic.
func (o *Order) link(links []Link) {
	for _, l := range links {
		if !o.pointsForward(l) {
			o.Rejected = append(o.Rejected, l)
			continue
		}

		if o.links == nil {
			o.links = make([][]int32, len(o.from))
		}

		o.links[l.From] = append(o.links[l.From], l.To)
	}
}

// pointsForward reports whether the source of l precedes its target by start, then in pre-order.
func (o *Order) pointsForward(l Link) bool {
	if o.from[l.From] != o.from[l.To] {
		return o.from[l.From] < o.from[l.To]
	}
	return o.pre[l.From] < o.pre[l.To]
}
