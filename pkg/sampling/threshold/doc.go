// Package threshold implements OpenTelemetry consistent probability sampling. A trace with 56-bit
// randomness R is kept if and only if R ≥ T, the 56-bit rejection threshold.
//
// T corresponds to the probability p = (2^56 − T) / 2^56, so a kept trace represents 1/p traces.
// All samplers compare the same R, so a higher threshold keeps a subset of a lower one. Samplers in
// parallel combine to their minimum threshold, and samplers in series to their maximum.
//
// The tracestate encoding is `ot=th:c;rv:6e6d1a75832a2f`. See "Tracestate: Probability Sampling"
// and "TraceState Handling" in the OpenTelemetry specification.
package threshold
