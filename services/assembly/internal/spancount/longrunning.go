package spancount

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// slowThreshold is the minimum duration of a long-running span.
const slowThreshold = uint64(time.Second)

// isLongRunning reports whether a slow span is a long poll, stream or subscription, based on
//
//   - its attributes: HTTP status 101, WebSocket, GraphQL subscription, a text/event-stream
//     response or a queue receive; or
//   - a word in its name, as in "GET /v1/watch/pods" or "StreamingPull".
//
// Duration alone cannot distinguish these from a hung request.
func isLongRunning(t *otlp.Traces, s *otlp.Span, c *spanclass.Class) bool {
	switch {
	case c.Role == spanclass.Internal, c.Role == spanclass.Connect:
		return false
	case c.Peer.Kind > spanclass.Endpoint: // the name contains that of a table or destination
		return c.Operation == spanclass.Receive
	}
	return attrText(t, s, "http.response.status_code", "http.status_code") == "101" ||
		attrText(t, s, "network.protocol.name", "net.protocol.name") == "websocket" ||
		attrText(t, s, "graphql.operation.type") == "subscription" ||
		strings.Contains(attrText(t, s, "http.response.header.content-type"), "text/event-stream") ||
		slices.Contains([]string{"receive", "poll"}, attrText(t, s, "messaging.operation.type", "messaging.operation")) ||
		nameImpliesLongRunning(t.Text(s.Name))
}

// attrText returns the value of the first key that s has, or "".
func attrText(t *otlp.Traces, s *otlp.Span, keys ...string) string {
	for _, key := range keys {
		if v, ok := t.SpanAttr(s, key); ok {
			return v.Text()
		}
	}
	return ""
}

// nameImpliesLongRunning looks for keywords in a name split at non-letters and camel-case boundaries.
func nameImpliesLongRunning(name string) bool {
	var b strings.Builder
	lower := false
	for _, r := range name {
		if !unicode.IsLetter(r) || lower && unicode.IsUpper(r) {
			b.WriteByte(' ')
		}
		lower = unicode.IsLower(r)
		b.WriteRune(unicode.ToLower(r))
	}
	return slices.ContainsFunc(strings.FieldsFunc(b.String(), func(r rune) bool { return !unicode.IsLetter(r) }), func(word string) bool {
		switch word {
		case "watch", "subscribe", "subscription", "subscriptions", "poll", "polling", "longpoll", "longpolling", "listen", "stream", "streaming", "tail", "websocket", "sse":
			return true
		}
		return false
	})
}
