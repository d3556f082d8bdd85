package ingest

import (
	"fmt"
	"slices"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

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
	if err == nil && slices.ContainsFunc(v.Records, func(r otlp.LogRecord) bool { return r.Violation != 0 }) {
		var r otlp.Request
		if err = r.Scan(otlp.SignalLogs, payload, nil); err == nil {
			err = v.Scan(slices.Clone(r.Sanitized()), otlp.LevelFraming)
		}
	}
	if err != nil {
		return new(otlp.Logs), nil, fmt.Errorf("decode %d bytes of logs: %w", len(payload), err)
	}
	services := make([]string, len(v.Resources))
	for i := range services {
		services[i] = logstore.ServiceName(v, int32(i))
	}
	lines := make([]line, len(v.Records))
	for i := range v.Records {
		r := &v.Records[i]
		lines[i] = line{services[r.Resource], drain.Line{Text: miningText(v, r), Time: time.Unix(0, logstore.Timestamp(r, received)).UTC(), Severity: logstore.SeverityRank(v, r)}}
	}
	return v, lines, nil
}

// miningText returns the text from which the record's template is mined.
func miningText(v *otlp.Logs, r *otlp.LogRecord) string {
	if text, ok := v.Body(r).StringBytes(); ok && len(text) > 0 {
		return string(text)
	}
	var b commonv1.AnyValue
	if err := proto.Unmarshal(v.BytesOf(r.Body), &b); err != nil { // exceeds protobuf's recursion limit
		return ""
	}
	return body.Mine(&b, v.Text(r.EventName)).Text
}
