package evidence

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// Source is the OpenTelemetry signal from which a series is derived.
type Source string

// The sources.
const (
	Spans   Source = "spans"
	Metrics Source = "metrics"
	Logs    Source = "logs"
)

// Signal is the meaning of a series.
type Signal string

// Signals of series that are derived from spans and logs. Durations are means in seconds, and rates
// are per second. The first three describe the requests of an entity or, if Peer is set, its calls.
const (
	Requests Signal = "requests"
	Errors   Signal = "errors" // the ratio of failed requests
	Latency  Signal = "latency"
	// OwnErrors is the ratio of requests that failed although none of their calls did.
	OwnErrors Signal = "own_errors"
	// SelfTime is the time of a request outside its calls.
	SelfTime Signal = "self_time"
	// LogRecords is the rate of the template whose ID is Series.Name.
	LogRecords Signal = "log_records"
	// Items is the rate of spans, log records or metric points of an instance. It shows silence.
	Items Signal = "items"
	// Ledger marks a stored series of the request ledger. A snapshot has Entries instead.
	Ledger Signal = "ledger"
)

// Series is a time series of one entity.
type Series struct {
	Entity string `json:"entity"`
	Source Source `json:"source"`
	// Signal is empty for OTLP metrics, which have a Meaning instead.
	Signal Signal `json:"signal,omitempty"`
	// Instance, Operation and Peer narrow a series. A series without them covers the whole entity.
	Instance  string `json:"instance,omitempty"`
	Operation string `json:"operation,omitempty"`
	Peer      string `json:"peer,omitempty"`
	// Name, Unit and Attributes are those of an OTLP metric and its points.
	Name       string            `json:"name,omitempty"`
	Unit       string            `json:"unit,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	// Meaning is the meaning of an OTLP metric. A bundle omits it. If it is not set, the built-in
	// table applies.
	Meaning *semantics.Meaning `json:"-"`
	// Rate is true if Values is the increase per second of a counter.
	Rate bool `json:"rate,omitempty"`

	// Times is strictly increasing and need not be evenly spaced. A value that covers a window has
	// the time of its end. Windows without spans or log records are absent.
	Times []Time `json:"times"`
	// Values has one finite value per time. For a histogram or summary it is the mean.
	Values []float64 `json:"values"`
	// Counts, if not empty, has the number of events behind each value.
	Counts []float64 `json:"counts,omitempty"`
	// P50 and P90, if not empty, have the quantiles of a histogram at each time.
	P50 []float64 `json:"p50,omitempty"`
	P90 []float64 `json:"p90,omitempty"`
}

// Bounds returns the indexes of the points in r, as the half-open interval [from, to).
func (s *Series) Bounds(r Range) (from, to int) {
	from, _ = slices.BinarySearch(s.Times, r.Start+1)
	to, _ = slices.BinarySearch(s.Times, r.End+1)
	return from, max(from, to)
}

// MetricMeaning returns the meaning of the OTLP metric s.
func (s *Series) MetricMeaning() *semantics.Meaning {
	if s.Meaning != nil && s.Meaning.Class != "" {
		return s.Meaning
	}
	return s.Resolve(semantics.Default())
}

// Resolve returns the meaning that a table gives to the OTLP metric s.
func (s *Series) Resolve(table *semantics.Table) *semantics.Meaning {
	return table.Resolve(semantics.Series{
		Name: s.Name, Unit: s.Unit, Attributes: s.Attributes, Service: entity.ServiceName(s.Entity), Distribution: len(s.Counts) > 0,
	})
}

// Union merges two strictly increasing slices. The result may share memory with a.
func Union(a, b []Time) []Time {
	if includes(a, b) {
		return a
	}

	merged := make([]Time, 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		next := min(a[0], b[0])
		merged = append(merged, next)
		if a[0] == next {
			a = a[1:]
		}
		if b[0] == next {
			b = b[1:]
		}
	}
	return append(append(merged, a...), b...)
}

// includes reports whether a has all elements of b. Both are strictly increasing.
func includes(a, b []Time) bool {
	for _, t := range a {
		if len(b) > 0 && t == b[0] {
			b = b[1:]
		}
	}
	return len(b) == 0
}
