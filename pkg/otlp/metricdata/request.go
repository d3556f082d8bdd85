// Package metricdata decodes OTLP metrics requests for consumers that look up streams by hash.
//
// Strings and attributes stay encoded and alias the payload, because only the first point of a
// stream needs them. Decoding gauges and sums into a reused Request does not allocate, except for
// exemplars. Content such as UTF-8 is not validated; otlp.Request does that during ingestion.
package metricdata

import (
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// Request is an ExportMetricsServiceRequest. The zero value is empty. Concurrent reads are safe.
type Request struct {
	Resources []Resource

	// Backing arrays of the nested slices.
	scopes  []Scope
	metrics []Metric
	points  []Point
}

// NumPoints returns the number of data points.
func (r *Request) NumPoints() int { return len(r.points) }

// Resource is a resource and its metrics.
type Resource struct {
	Attributes otlp.Attributes
	Hash       uint64 // of Attributes
	SchemaURL  []byte
	Scopes     []Scope
}

// FirstScope returns the name of the first scope, or "".
func (r *Resource) FirstScope() string {
	if len(r.Scopes) == 0 {
		return ""
	}
	return string(r.Scopes[0].Name)
}

// Scope is an instrumentation scope and its metrics.
type Scope struct {
	Name, Version []byte
	Attributes    otlp.Attributes
	Hash          uint64 // of the fields above
	SchemaURL     []byte
	Metrics       []Metric
}

// Temporality is an aggregation temporality. It is zero if unspecified or unknown.
type Temporality uint8

// Temporalities have their OTLP numbers.
const (
	Delta      Temporality = 1
	Cumulative Temporality = 2
)

// Metric is a metric of any kind.
type Metric struct {
	Name, Unit  []byte
	Kind        otlp.MetricKind
	Temporality Temporality
	Monotonic   bool
	Hash        uint64 // of the fields above
	Description []byte
	Points      []Point
}

// Point is a data point of any kind.
type Point struct {
	Attributes      otlp.Attributes
	Hash            uint64 // sum of otlp.HashKeyValue over Attributes
	NumAttributes   int32
	NoRecordedValue bool
	Start, Time     uint64 // Unix ns
	Number          Number // gauges and sums
	Exemplars       []Exemplar
	// Distribution is the OTLP message of a histogram or summary point, without the fields above.
	Distribution proto.Message
}

// Number is an optional integer or double.
type Number struct {
	Bits         uint64 // of an int64 or float64
	IsSet, IsInt bool
}

// Float returns n as a float64, or 0 if it is not set.
func (n Number) Float() float64 {
	if n.IsInt {
		return float64(int64(n.Bits))
	}
	return math.Float64frombits(n.Bits)
}

// Exemplar is an example measurement. Its IDs are zero unless they had the correct length.
type Exemplar struct {
	Attributes otlp.Attributes
	Time       uint64 // Unix ns
	Number     Number
	TraceID    [16]byte
	SpanID     [8]byte
}
