package logstore

import (
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/logs/internal/timestamp"
)

// Timestamp returns the time at which a record is indexed, in Unix nanoseconds.
func Timestamp(r *otlp.LogRecord, received time.Time) int64 {
	return timestamp.Times{Event: r.Time, Observed: r.Observed}.Resolve(received).At.UnixNano()
}
