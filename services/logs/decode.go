package logs

import (
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/timestamp"
)

// MaxServiceName is the length in bytes at which service names are truncated.
const MaxServiceName = 256

// line is the input to template mining for one record.
type line struct {
	service string
	drain.Line
}

// decode parses an OTLP export request and returns a view of it and one line per record. The view
// aliases payload, unless the request has to be sanitized (for example, for invalid UTF-8).
func decode(payload []byte, received time.Time) (*otlp.Logs, []line, error) {
	v := new(otlp.Logs)
	err := v.Scan(payload, otlp.LevelAll)
	if err == nil && slices.ContainsFunc(v.Records, func(r otlp.LogRecord) bool { return r.Fault != 0 }) {
		var r otlp.Request
		if err = r.Scan(otlp.SignalLogs, payload, nil); err == nil {
			err = v.Scan(slices.Clone(r.Kept()), otlp.LevelFraming)
		}
	}
	if err != nil {
		return new(otlp.Logs), nil, fmt.Errorf("decode %d bytes of logs: %w", len(payload), err)
	}
	services := make([]string, len(v.Resources))
	for i := range services {
		services[i] = ServiceName(v, int32(i))
	}
	lines := make([]line, len(v.Records))
	for i := range v.Records {
		r := &v.Records[i]
		lines[i] = line{services[r.Resource], drain.Line{Text: miningText(v, r), Time: time.Unix(0, Timestamp(r, received)).UTC(), Severity: SeverityRank(v, r)}}
	}
	return v, lines, nil
}

// miningText returns the text from which the record's template is mined.
func miningText(v *otlp.Logs, r *otlp.LogRecord) string {
	if text, ok := v.Body(r).Chars(); ok && len(text) > 0 {
		return string(text)
	}
	var b commonv1.AnyValue
	if err := proto.Unmarshal(v.BytesOf(r.Body), &b); err != nil { // exceeds protobuf's recursion limit
		return ""
	}
	return body.Mine(&b, v.Text(r.EventName)).Text
}

// Timestamp returns the time at which a record is indexed, in Unix nanoseconds.
func Timestamp(r *otlp.LogRecord, received time.Time) int64 {
	return timestamp.Times{Event: r.Time, Observed: r.Observed}.Resolve(received).At.UnixNano()
}

// SeverityRank returns the severity used for filtering, from 0 to 24. It falls back to the severity
// text if the number is unset or out of range.
func SeverityRank(v *otlp.Logs, r *otlp.LogRecord) int32 {
	if n := int32(r.Severity); n != 0 && ValidSeverity(n) {
		return n
	}
	return parseSeverity(v.Text(r.SeverityText))
}

// ServiceName returns the service name of a resource, truncated to MaxServiceName bytes.
func ServiceName(v *otlp.Logs, resource int32) string {
	return truncate(v.Service(resource), MaxServiceName)
}

// truncate shortens s to at most n bytes without splitting a rune.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
