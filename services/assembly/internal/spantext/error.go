// Package spantext extracts the texts by which summaries distinguish spans: errors, statements and paths.
// Its functions are safe for concurrent use.
package spantext

import (
	"bytes"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// HasException reports whether a span has an exception event.
func HasException(t *otlp.Traces, s *otlp.Span) bool {
	const name = "exception"

	// Searching the bytes is several times cheaper than skipping the attributes to reach the events.
	if s.Events == 0 || !bytes.Contains(t.BytesOf(s.Raw), []byte(name)) {
		return false
	}

	for event := range t.Events(s) {
		if string(t.BytesOf(event.Name)) == name {
			return true
		}
	}

	return false
}

// Error returns what the events, the status and the attributes of a span say about its error, without
// repetitions. It reuses the memory of buffer.
func Error(buffer []byte, t *otlp.Traces, s *otlp.Span) []byte {
	text := buffer[:0]

	var errorType []byte

	for event := range t.Events(s) {
		if e := readEvent(t, event); len(e.kind)+len(e.message) > 0 {
			text = appendReason(text[:0], e.kind[bytes.LastIndexByte(e.kind, '.')+1:])
			text = appendReason(text, e.message)
			text = appendReason(text, summary.RootCause(e.stack))
		}
	}

	text = appendReason(text, t.StatusMessageBytes(s))

	for key, value := range t.SpanAttrs(s) {
		content, _ := value.StringBytes()

		switch {
		case string(key) == spanclass.ResponseFlagsKey:
			text = appendReason(text, []byte(spanclass.ProxyReason(string(content))))
		case string(key) == "error.type":
			errorType = content
		case summary.IsErrorKey(key):
			text = appendReason(text, content)
		}
	}

	if len(text) == 0 {
		return appendReason(text, errorType)
	}

	return text
}

// errorEvent is an exception, or an error event of OpenTracing.
type errorEvent struct{ kind, message, stack []byte }

func readEvent(t *otlp.Traces, event otlp.EventOrLink) (e errorEvent) {
	isError := string(t.BytesOf(event.Name)) == "error"

	for key, value := range t.EventOrLinkAttrs(event) {
		content, _ := value.StringBytes()

		switch name := string(key); {
		case name == "exception.type", name == "error.kind":
			e.kind = content
		case name == "exception.stacktrace":
			e.stack = content
		case summary.IsErrorKey(key), name == "error.object", isError && name == "message":
			e.message = content
		}
	}

	return e
}

// appendReason skips the values that describe nothing: status codes, flags and placeholders.
func appendReason(text, reason []byte) []byte {
	switch string(bytes.Trim(reason, "0123456789 ")) {
	case "", "true", "false", "none", "None":
		return text
	}

	return summary.AppendReason(text, reason)
}
