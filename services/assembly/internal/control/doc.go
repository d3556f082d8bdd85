// Package control models the control flow of a trace and detects faults in it.
//
// A trace passes through five states in order:
//
//	create ──sample──► sample ──propagate──► propagate ──export──► export ──terminate──► terminate
//	 │  ▲
//	 └──┘ create_span
//
// Faults fall into three patterns:
//   - Lost signal: a parent span never arrives (OrphanTracker), or trace context is not propagated
//     between two services (PropagationDetector).
//   - Loop: a parent cycle, a request or message that triggers itself, unbounded recursion, or an
//     exporter that traces its own exports (Analyzer).
//   - Conflict: sampling state in spans (Analyzer) or sampling decisions (DecisionInfo) disagree.
//
// The detectors avoid false positives. They do not report late spans, long requests, recursion that
// makes progress, per-service thresholds, tail sampling of head-sampled traces, or ambiguous cases.
//
// Callers supply the time. Only FaultRegistry is safe for concurrent use.
package control
