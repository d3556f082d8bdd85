package sampler

import (
	"strconv"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Consistent returns a stateless sampler that samples the given fraction of traces. A ratio of 1 or
// more samples everything. NaN and ratios below 2^-56 sample nothing.
func Consistent(ratio float64) sdktrace.Sampler {
	description := "Consistent{" + strconv.FormatFloat(ratio, 'g', -1, 64) + "}"
	if !(ratio >= minRatio) { // also true for NaN
		return neverSampler{description}
	}

	t := fromRatio(min(ratio, 1), precision)
	return consistent{t, t.String(), description}
}

type consistent struct {
	threshold   threshold
	th          string // encoded threshold
	description string
}

// ShouldSample implements sdktrace.Sampler. It ignores the parent's decision.
func (c consistent) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	state := trace.SpanContextFromContext(p.ParentContext).TraceState()
	r, ok := parseRandomness(state.Get(otKey))
	if !ok {
		r = traceIDRandomness(p.TraceID)
	}
	if r < randomness(c.threshold) {
		return sdktrace.SamplingResult{Decision: sdktrace.Drop, Tracestate: withoutThreshold(state)}
	}
	return sdktrace.SamplingResult{Decision: sdktrace.RecordAndSample, Tracestate: withThreshold(state, c.th)}
}

// Description implements sdktrace.Sampler.
func (c consistent) Description() string { return c.description }

// neverSampler drops all spans, which no threshold can express.
type neverSampler struct{ description string }

// ShouldSample implements sdktrace.Sampler.
func (n neverSampler) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	state := trace.SpanContextFromContext(p.ParentContext).TraceState()
	return sdktrace.SamplingResult{Decision: sdktrace.Drop, Tracestate: withoutThreshold(state)}
}

// Description implements sdktrace.Sampler.
func (n neverSampler) Description() string { return n.description }
