package logstore

import (
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/body"
)

// MaxSeverity is the highest OTLP severity number, FATAL4.
const MaxSeverity = 24

// ValidSeverity reports whether OTLP defines severity number n.
func ValidSeverity(n int32) bool { return n >= 0 && n <= MaxSeverity }

// SeverityNumber returns the record's severity number or, if unset, derives it from the severity text
// or else from a string body.
func SeverityNumber(r *otlplogsv1.LogRecord) int32 {
	if n := int32(r.GetSeverityNumber()); n != 0 {
		return n
	}
	if n := body.ParseLevel(r.GetSeverityText()); n != 0 {
		return n
	}
	return body.Severity(r.GetBody().GetStringValue())
}

// SeverityRank returns the severity used for filtering, from 0 to 24. It falls back to the severity
// text, and then to the body, if the number is unset or out of range.
func SeverityRank(v *otlp.Logs, r *otlp.LogRecord) int32 {
	if n := int32(r.Severity); n != 0 && ValidSeverity(n) {
		return n
	}
	if n := body.ParseLevel(v.Text(r.SeverityText)); n != 0 {
		return n
	}

	for key, value := range v.Body(r).Map().All {
		if name, ok := value.StringBytes(); ok && body.IsLevelKey(string(key)) {
			return body.ParseLevel(string(name))
		}
	}

	text, _ := v.Body(r).StringBytes()
	return body.Severity(text)
}
