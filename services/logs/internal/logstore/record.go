package logstore

import (
	"time"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/timestamp"
)

// MaxServiceName is the length in bytes at which service names are truncated.
const MaxServiceName = 256

// Timestamp returns the time at which a record is indexed, in Unix nanoseconds.
func Timestamp(r *otlp.LogRecord, received time.Time) int64 {
	return timestamp.Times{Event: r.Time, Observed: r.Observed}.Resolve(received).At.UnixNano()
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
