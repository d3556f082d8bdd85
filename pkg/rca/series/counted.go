package series

import (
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

// StreamOf returns the stream of s, if it is one of those from which Prepare derives a counted series.
func StreamOf(s *evidence.Series) (stream Stream, ok bool) {
	if s.Signal != "" {
		return streamOfSpans(s)
	}

	p := withMeaning(s)
	isCumulative := p.needsDifferences()
	p.Rate = p.Rate || isCumulative

	if !p.countsRequests() || p.isPart() || p.Indirect {
		return Stream{}, false
	}

	stream = Stream{
		Series: s, Metric: baseName(s.Name), Route: semantics.Operation(s.Attributes), Seconds: semantics.SecondsPer(p.Unit),
		Client: p.Client, HasOutcome: p.HasOutcome, Failed: p.Failed, Cumulative: isCumulative, MayBeGauge: p.mayRecordAggregates(),
	}

	switch {
	case p.Class == semantics.Traffic:
	case !p.hasMeanSeconds():
		return stream, len(s.Counts) > 0
	case len(s.Counts) > 0:
		stream.Quantity = MeanDuration
	default:
		stream.Quantity = TotalDuration
	}
	return stream, true
}

func streamOfSpans(s *evidence.Series) (stream Stream, ok bool) {
	isOutcome := s.Signal == evidence.Latency || s.Signal == evidence.Errors
	if !isOutcome || s.Instance != "" || len(s.Counts) == 0 {
		return Stream{}, false
	}

	stream = Stream{Series: s, Metric: string(s.Signal), Route: s.Operation, Quantity: MeanDuration, Seconds: 1, Client: s.Peer != ""}
	if s.Signal == evidence.Errors {
		stream.Quantity = ErrorRatio
		stream.HasOutcome = true
	}
	return stream, true
}

// hasMeanSeconds reports whether the latency p gives the mean duration of requests in a known unit.
func (p *Prepared) hasMeanSeconds() bool {
	return semantics.SecondsPer(p.Unit) > 0 && p.Quantile == 0
}
