// Package cases runs data-driven regression cases against the triflow binary, sending OTLP and
// querying the REST API. The built-in cases are in testdata. TRIFLOW_CASES can name a directory of
// further cases, such as those derived from public bug reports of other projects.
//
// A case specifies a preferred outcome with tolerated alternatives, or checks after each step. It
// also lists forbidden behaviors and final invariants. An unknown or unsupported check fails the
// case. Timestamps are relative to T0, 2026-01-01T00:00:00Z, and are shifted so that T0 is ten
// seconds in the past.
//
// Each case gets its own process and data directory. Sampling cases run in real time on a cluster
// whose nodes are killed and restarted. Raft log cases are run by services/sampling instead.
package cases
