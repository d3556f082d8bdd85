// Package sampler implements consistent probability sampling for the OpenTelemetry Go SDK.
//
//	provider := trace.NewTracerProvider(
//		trace.WithSampler(trace.ParentBased(sampler.Consistent(0.1))),
//	)
//
// The OpenTelemetry specification (trace/tracestate-handling and
// trace/tracestate-probability-sampling) defines two 56-bit values:
//
//   - R, the randomness: rv from the tracestate, or else the last seven bytes of the trace ID.
//   - T, the rejection threshold: (1 − ratio) · 2^56, rounded to four significant hex digits.
//
// A trace is sampled if and only if R ≥ T.
//
// # Guarantees
//
//   - Samplers with the same ratio make the same decision without coordination. A trace sampled at
//     one ratio is sampled at all higher ratios.
//   - A sampled span carries T in its tracestate, as in "ot=th:e666", and represents 2^56 / (2^56 −
//     T) spans. Downstream samplers can reduce the ratio further and update T. A dropped span has
//     no threshold.
//   - rv, other ot keys and other vendors' entries are preserved.
//
// With ParentBased, only the root span is evaluated and its descendants inherit the decision and T.
// Without it, every span is evaluated, and a trace is complete only if no service uses a lower
// ratio than its callers.
//
// Consistent uses a fixed ratio. Adaptive lowers the ratio under backpressure, which keeps counts
// unbiased, unlike dropping spans from a full queue. Adaptive samplers with the same target may
// disagree, because each reacts to its own pipeline.
//
// The SDK's TraceIDRatioBased uses different trace ID bits and records no threshold, so its spans
// have no adjusted count.
package sampler
