package threshold

import "github.com/cespare/xxhash/v2"

// HashRandomness derives randomness from all bytes of a trace ID. Unlike TraceIDRandomness, it is
// uniform for non-random IDs and for IDs that another sampler selected by their value. The function
// (the high 56 bits of XXH64) must not change, because all nodes must agree on it.
func HashRandomness(traceID [16]byte) Randomness { return Randomness(xxhash.Sum64(traceID[:]) >> 8) }

// Upstream combines the tracestates of the spans of one trace. The result does not depend on their
// order. The zero value describes a trace without sampling state.
type Upstream State

// Add records the tracestate of a span. The lowest `th` and the lowest `rv` apply.
func (u *Upstream) Add(tracestate []byte) {
	s := ParseState(tracestate)
	if s.HasRandomness && (!u.HasRandomness || s.Randomness < u.Randomness) {
		u.Randomness, u.HasRandomness = s.Randomness, true
	}
	if s.HasThreshold && (!u.HasThreshold || s.Threshold < u.Threshold) {
		u.Threshold, u.HasThreshold = s.Threshold, true
	}
}

// Resolve returns the threshold at which the trace was sampled upstream, and a randomness that is
// uniform among the values that this threshold keeps.
//
// The bits of the trace ID are used only if a non-zero `th` shows that a consistent sampler used
// them. The W3C random flag is no evidence: it describes the ID before sampling.
func (u Upstream) Resolve(traceID [16]byte) (Threshold, Randomness) {
	switch fromID := TraceIDRandomness(traceID); {
	case u.HasRandomness && !u.Threshold.Keeps(u.Randomness):
		return 0, u.Randomness // `rv` must not change, so the contradicting `th` is discarded
	case u.HasRandomness:
		return u.Threshold, u.Randomness
	case u.Threshold != 0 && u.Threshold.Keeps(fromID):
		return u.Threshold, fromID
	}
	return u.Threshold, HashRandomness(traceID).Follow(u.Threshold, true)
}

// Outgoing returns the state to write to the spans of a trace that was kept at threshold t. It
// includes `rv` if a downstream sampler could not derive the randomness from the trace ID.
func (u Upstream) Outgoing(traceID [16]byte, t Threshold) State {
	fromID := TraceIDRandomness(traceID)
	_, r := u.Resolve(traceID)
	switch {
	case t == 0:
		r = fromID
	case u.HasRandomness || t.Keeps(r):
	case t.Keeps(fromID): // the decision was based on spans that another node received
		r = fromID
	default:
		r = r.Follow(t, true)
	}
	return State{Threshold: t, HasThreshold: true, Randomness: r, HasRandomness: r != fromID, Preserve: true}
}
