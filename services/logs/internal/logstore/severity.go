package logstore

import (
	"strings"

	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/otlp"
)

// MaxSeverity is the highest OTLP severity number, FATAL4.
const MaxSeverity = 24

// ValidSeverity reports whether OTLP defines severity number n.
func ValidSeverity(n int32) bool { return n >= 0 && n <= MaxSeverity }

// SeverityNumber returns the record's severity number or, if unset, derives it from the text.
func SeverityNumber(r *otlplogsv1.LogRecord) int32 {
	if n := int32(r.GetSeverityNumber()); n != 0 {
		return n
	}
	return parseSeverity(r.GetSeverityText())
}

// parseSeverity returns the number for a severity text, or 0 if it is unknown.
func parseSeverity(text string) int32 {
	switch strings.ToLower(text) {
	case "trace":
		return 1
	case "debug":
		return 5
	case "info", "information", "notice":
		return 9
	case "warn", "warning":
		return 13
	case "error", "err":
		return 17
	case "fatal", "critical", "crit", "panic", "alert", "emerg", "emergency":
		return 21
	}
	return 0
}

// SeverityRank returns the severity used for filtering, from 0 to 24. It falls back to the severity
// text if the number is unset or out of range.
func SeverityRank(v *otlp.Logs, r *otlp.LogRecord) int32 {
	if n := int32(r.Severity); n != 0 && ValidSeverity(n) {
		return n
	}
	return parseSeverity(v.Text(r.SeverityText))
}
