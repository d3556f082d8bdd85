// Package parameter extracts the values that the wildcards of a template stand for.
package parameter

import (
	"regexp"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/body"
)

// maxTextBytes bounds the matching time per record.
const maxTextBytes = 8 << 10

// Set sets the parameters of each record whose message matches its template text.
func Set(records ...*logsv1.LogRecord) {
	patterns := map[string]*regexp.Regexp{}
	for _, r := range records {
		p, ok := patterns[r.GetTemplate()]
		if !ok {
			p = compile(r.GetTemplate())
			patterns[r.GetTemplate()] = p
		}
		if text := message(r); p != nil && len(text) <= maxTextBytes {
			if match := p.FindStringSubmatch(text); match != nil {
				r.Parameters = match[1:]
			}
		}
	}
}

// compile returns nil if the template is too large for a regular expression.
func compile(template string) *regexp.Regexp {
	expr := strings.NewReplacer(`<\*>`, `(.+?)`, " ", `\s+`).Replace(regexp.QuoteMeta(template))
	p, _ := regexp.Compile(`(?s)^\s*` + expr + `\s*$`)
	return p
}

// message returns the text from which the template of r was mined.
func message(r *logsv1.LogRecord) string {
	value := r.GetBodyValue()
	if value == nil {
		value = &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: r.GetBody()}}
	}
	text := body.Mine(value, r.GetEventName()).Text
	for _, a := range r.GetAttributes() {
		if name := a.GetValue().GetStringValue(); a.GetKey() == "exception.type" && !strings.Contains(text, name) {
			return name + ": " + text
		}
	}
	return text
}
