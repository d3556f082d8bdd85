package ingest

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/services/logs/internal/body"
)

const (
	// maxSummarySeries is the number of handles at which a summarizer releases all of them.
	maxSummarySeries = 1 << 13
	// maxServiceIDBytes limits the ID of a service in a summary.
	maxServiceIDBytes = 1024
)

// summarizer counts the records of one tenant by replica and message. Mined templates alone are too general
// for that: one template covers all errors of a statement, or all lines of an access log.
type summarizer struct {
	tenant   string
	sums     summary.Accumulator
	messages summary.Messages
	series   map[summaryKey]*summary.Series
	text     []byte
}

type summaryKey struct {
	resource *entity.Resolved
	template drain.ID
	outcome  summary.Outcome
	flags    summary.Flags
	status   string
	message  summary.Message
}

func newSummarizer(tenant string) *summarizer {
	return &summarizer{tenant: tenant, series: map[summaryKey]*summary.Series{}}
}

func (s *summarizer) add(l *line, template drain.ID) {
	if l.Text == body.StackFrame {
		return
	}

	text := drain.Clean(l.Text)
	key := summaryKey{resource: l.resource, template: template, outcome: outcomeOf(l), status: errorStatusIn(text)}
	scope := xxhash.Sum64(template[:]) ^ xxhash.Sum64String(key.status) ^ uint64(key.outcome)
	at := l.Time

	if l.signal == entity.Kubernetes {
		key.flags = summary.Kubernetes
	}

	// Most records are routine. They are not parsed, and keep one original text per minute.
	if key.outcome == summary.OK && key.status == "" {
		s.text = append(s.text[:0], text...)
		at = at.Truncate(time.Minute)
	} else {
		s.text = appendMessage(s.text[:0], text)
	}

	s.text = summary.AppendReason(s.text, l.reason)
	key.message = s.messages.Get(scope, uint64(at.UnixNano()), s.text)

	series := s.series[key]
	if series == nil {
		if len(s.series) >= maxSummarySeries {
			clear(s.series)
		}

		key.status = strings.Clone(key.status)
		step := summary.Step{
			Service: truncate.Valid(l.resource.ServiceID, maxServiceIDBytes), Replica: l.resource.Replica(), Version: l.resource.Version,
			Name: template.String(), Status: key.status, Message: key.message,
		}

		series = summary.NewSeries(s.tenant, &summary.Key{Step: step, Role: summary.Log, Outcome: key.outcome, Flags: key.flags})
		s.series[key] = series
	}

	s.sums.Observe(series, windowEnd(l.Time), 0, 1, l.trace)
}

// outcomeOf returns the outcome of a record. An event with an exception, such as the crash of an app, may have no severity.
func outcomeOf(l *line) summary.Outcome {
	switch {
	case l.Severity >= severityError, l.Severity == 0 && strings.Contains(l.Text, "\nexception.type="):
		return summary.Failed
	case l.Severity >= severityWarn:
		return summary.Warning
	}

	return summary.OK
}

// errorStatusIn returns the status code in a line of an access log if it reports an error, and otherwise "".
// The common formats have the status as their first number of three digits.
func errorStatusIn(line string) string {
	if !strings.Contains(line, " HTTP/") {
		return ""
	}

	for word := range strings.FieldsSeq(line) {
		if len(word) != 3 || strings.Trim(word, "0123456789") != "" {
			continue
		}
		if word[0] == '4' || word[0] == '5' {
			return word
		}

		break
	}

	return ""
}

// appendMessage appends the message and the errors of a line in JSON, or else the whole line.
func appendMessage(dst []byte, line string) []byte {
	var fields map[string]any
	if !strings.HasPrefix(line, `{"`) || json.Unmarshal([]byte(line), &fields) != nil {
		return append(dst, withoutExceptionKeys(line)...)
	}

	dst = append(dst, messageOf(fields)...)

	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if summary.IsErrorKey([]byte(key)) {
			dst = summary.AppendReason(dst, []byte(messageOf(fields[key])))
		}
	}

	if len(dst) == 0 {
		return append(dst, line...)
	}

	return dst
}

// withoutExceptionKeys turns the fields that body.WithException has appended into prose.
func withoutExceptionKeys(line string) string {
	line = strings.Replace(line, "\nexception.type=", ": ", 1)
	return strings.Replace(line, "\nexception.message=", ": ", 1)
}

// messageOf returns a JSON string, or the message field of a JSON object, or "".
func messageOf(value any) string {
	fields, _ := value.(map[string]any)

	for _, candidate := range []any{value, fields["message"], fields["msg"], fields["event"]} {
		if text, ok := candidate.(string); ok {
			return text
		}
	}

	return ""
}

// reasonOf returns the errors in the attributes and the structured body of a record.
func reasonOf(v *otlp.Logs, r *otlp.LogRecord) (reason []byte) {
	for key, value := range v.Body(r).Map().All {
		reason = appendErrorField(reason, key, value)
	}

	for key, value := range v.RecordAttrs(r) {
		reason = appendErrorField(reason, key, value)
	}

	return reason
}

func appendErrorField(reason, key []byte, value otlp.Value) []byte {
	switch {
	case string(key) == "exception.stacktrace":
		stack, _ := value.StringBytes()
		return summary.AppendReason(reason, summary.RootCause(stack))
	case bytes.HasPrefix(key, []byte("exception.")), !summary.IsErrorKey(key): // the mined text has the exception
		return reason
	}

	text, ok := value.StringBytes()
	if !ok {
		text, _ = value.Map().Get("message").StringBytes()
	}

	return summary.AppendReason(reason, text)
}
