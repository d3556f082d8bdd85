package spanmetrics

import (
	"slices"
	"strings"
	"unicode"

	"github.com/triflow/triflow/services/assembly/internal/model"
)

// isLongRunning reports whether the slow span i is a long poll, stream or subscription, based on
//
//   - its attributes: HTTP status 101, WebSocket, GraphQL subscription, a text/event-stream
//     response or a queue receive; or
//   - a word in its name, as in "GET /v1/watch/pods" or "StreamingPull".
//
// Duration alone cannot distinguish these from a hung request. Package red flags an operation only
// if most of its slow requests qualify, so one misleading span does not hide a fault.
func isLongRunning(tv *model.TraceView, i int32) bool {
	return tv.AttrText(i, "http.response.status_code", "http.status_code") == "101" ||
		tv.AttrText(i, "network.protocol.name", "net.protocol.name") == "websocket" ||
		tv.AttrText(i, "graphql.operation.type") == "subscription" ||
		strings.Contains(tv.AttrText(i, "http.response.header.content-type"), "text/event-stream") ||
		slices.Contains([]string{"receive", "poll"}, tv.AttrText(i, "messaging.operation.type", "messaging.operation")) ||
		nameImpliesLongRunning(tv.Operation(i))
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
