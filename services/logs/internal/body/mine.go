package body

import (
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/pkg/logmining/drain"
)

// Source identifies the part of a record that is mined.
type Source int

// Sources correspond to the Mining enum of the protobuf API.
const (
	None      Source = iota // bytes, or neither a body nor an event name
	String                  // a string body
	Field                   // the message field of a map
	Structure               // the JSON of a list or of a map without a message
	Value                   // a number or a boolean
	EventName               // the event name
)

// Mined is the input to template mining.
type Mined struct {
	Text   string
	Source Source
	Field  string // dotted path to the message if Source is Field
}

// messageKeys lists, by priority, the keys under which loggers store a message or a map containing
// one.
var messageKeys = [...]string{"message", "msg", "@message", "short_message", "text", "log", "event", "body", "exception", "error"}

// maxMessageDepth limits the nested maps searched for a message.
const maxMessageDepth = 3

// Mine selects the text to mine from a record's body, falling back to its event name.
func Mine(v *commonv1.AnyValue, event string) Mined {
	m := mineBody(v)
	if m.Text == "" && event != "" {
		return Mined{Text: event, Source: EventName}
	}
	return m
}

// WithException appends a record's exception type and message to text, unless it contains them.
// Structured loggers often use one body for unrelated errors. attribute returns the value of a string
// attribute of the record, or "". A stack trace is used only if the type and message are missing.
func WithException(text string, attribute func(key string) string) string {
	if attribute("exception.type") == "" && attribute("exception.message") == "" {
		if stack := attribute("exception.stacktrace"); !strings.Contains(text, stack) {
			return text + "\n" + stack
		}
		return text
	}

	out := text
	for _, key := range [...]string{"exception.type", "exception.message"} {
		if value := attribute(key); !strings.Contains(text, value) {
			out += "\n" + key + "=" + value
		}
	}
	return out
}

func mineBody(v *commonv1.AnyValue) Mined {
	switch x := v.GetValue().(type) {
	case nil:
		return Mined{}
	case *commonv1.AnyValue_StringValue:
		if x.StringValue == "" {
			return Mined{}
		}
		return Mined{Text: x.StringValue, Source: String}
	case *commonv1.AnyValue_BytesValue:
		return Mined{Text: drain.Wildcard}
	case *commonv1.AnyValue_KvlistValue:
		if found, keys := message(x.KvlistValue.GetValues(), 1); found != "" {
			return Mined{Text: found, Source: Field, Field: keys}
		}
		return Mined{Text: maskedText(v), Source: Structure}
	case *commonv1.AnyValue_ArrayValue:
		return Mined{Text: maskedText(v), Source: Structure}
	}
	return Mined{Text: maskedText(v), Source: Value}
}

// message returns the message in a map and its dotted path, or empty strings.
func message(fields []*commonv1.KeyValue, depth int) (found, keys string) {
	for _, key := range messageKeys {
		for _, f := range fields {
			if !strings.EqualFold(f.GetKey(), key) {
				continue
			}
			if s := f.GetValue().GetStringValue(); s != "" {
				return s, f.GetKey()
			}
			if inner := f.GetValue().GetKvlistValue().GetValues(); depth < maxMessageDepth {
				if s, below := message(inner, depth+1); s != "" {
					return s, f.GetKey() + "." + below
				}
			}
		}
	}
	return "", ""
}
