package meter

import (
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Quantity is what the values of a Stream measure.
type Quantity int

// The quantities.
const (
	// RequestCount is a counter of requests, or a histogram whose durations have no known unit.
	RequestCount Quantity = iota
	// TotalDuration is a counter of the time that requests took.
	TotalDuration
	// MeanDuration and ErrorRatio have the number of their requests in Counts.
	MeanDuration
	ErrorRatio
)

// Stream is a series that counts requests or adds up their durations. Its points are unchanged.
type Stream struct {
	*evidence.Series
	// Metric is the same for the streams that together cover each request of an entity once.
	Metric string
	// Route is the operation of the requests, or empty.
	Route    string
	Quantity Quantity
	// Seconds is the unit of a duration.
	Seconds float64
	// Client, HasOutcome and Failed are as in semantics.Meaning.
	Client, HasOutcome, Failed bool
	// Cumulative is true if the values of a counter are totals instead of rates.
	Cumulative bool
	// MayBeGauge is true if a point with one observation may be a statistic of many requests.
	MayBeGauge bool
}

// StreamOf returns the stream of s, if that counts requests or adds up their durations.
func StreamOf(s *evidence.Series) (stream Stream, ok bool) {
	if s.Signal != "" {
		return streamOfSpans(s)
	}

	m := s.MetricMeaning()
	if m.Class != semantics.Traffic && m.Class != semantics.Latency || m.Indirect || m.Sum && len(s.Counts) == 0 {
		return Stream{}, false
	}

	// Prometheus exposes the count and the sum of a histogram as two counters.
	stream = Stream{
		Series: s, Metric: strings.TrimSuffix(strings.TrimSuffix(s.Name, "_count"), "_sum"), Route: semantics.Operation(s.Attributes),
		Seconds: semantics.SecondsPer(UnitOf(s)), Client: m.Client || s.Peer != "", HasOutcome: m.HasOutcome, Failed: m.Failed,
		Cumulative: IsCumulative(s), MayBeGauge: m.Guessed() && len(s.Attributes) <= 1 && !m.HasOutcome,
	}

	isCounter := s.Rate || stream.Cumulative

	switch {
	case m.Class == semantics.Traffic:
		return stream, isCounter || m.HasOutcome
	case stream.Seconds == 0 || m.Quantile != 0:
		return stream, len(s.Counts) > 0
	case len(s.Counts) > 0:
		stream.Quantity = MeanDuration
		return stream, true
	}

	stream.Quantity = TotalDuration

	return stream, isCounter
}

// UnitOf returns the unit of a metric. Its meaning supplies one if it has none.
func UnitOf(s *evidence.Series) string {
	if known := s.MetricMeaning().Unit; s.Unit == "" || s.Unit == "1" && known != "" {
		return known
	}

	return s.Unit
}

// IsCumulative reports whether a metric is a counter that has arrived as a gauge. If its meaning is a guess, it must fall
// only at rare resets, because some gauges are also named "total".
func IsCumulative(s *evidence.Series) bool {
	const minRisesPerReset = 10

	m := s.MetricMeaning()
	if !m.Counter || s.Rate || len(s.Counts) > 0 {
		return false
	}

	rises, resets := 0, 0

	for i := 1; i < len(s.Values) && m.Guessed(); i++ {
		switch {
		case s.Values[i] > s.Values[i-1]:
			rises++
		case s.Values[i] < s.Values[i-1]/2:
			resets++
		case s.Values[i] < s.Values[i-1]:
			return false
		}
	}

	return rises >= minRisesPerReset*resets
}

func streamOfSpans(s *evidence.Series) (stream Stream, ok bool) {
	isOutcome := s.Signal == evidence.Latency || s.Signal == evidence.Errors
	if !isOutcome || s.Instance != "" || s.Operation != "" || len(s.Counts) == 0 {
		return Stream{}, false
	}

	stream = Stream{Series: s, Metric: string(s.Signal), Quantity: MeanDuration, Seconds: 1, Client: s.Peer != ""}
	if s.Signal == evidence.Errors {
		stream.Quantity = ErrorRatio
		stream.HasOutcome = true
	}
	return stream, true
}
