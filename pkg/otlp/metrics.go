package otlp

import "github.com/triflow/triflow/pkg/otlp/internal/wire"

// MetricKind is the data type of a metric. Its values are the field numbers in the Metric message.
type MetricKind uint8

// Metric kinds. A metric with missing or unknown data is MetricNone and has no points.
const (
	MetricNone        MetricKind = 0
	MetricGauge       MetricKind = 5
	MetricSum         MetricKind = 7
	MetricHistogram   MetricKind = 9
	MetricExponential MetricKind = 10
	MetricSummary     MetricKind = 11
)

// duplicateError returns the error for data field num in a metric that already has kind k.
func (k MetricKind) duplicateError(num uint32) wire.Status {
	if num == uint32(k) {
		return wire.DuplicateField
	}
	return wire.MultipleDataTypes
}
