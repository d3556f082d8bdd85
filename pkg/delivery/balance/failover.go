package balance

import "slices"

// Member is the failover state of an endpoint.
type Member struct {
	// Priority orders endpoints; lower values are preferred.
	Priority int
	// Healthy is the result of health checking.
	Healthy bool
	// Ready is false while the endpoint is throttled or its circuit breaker is open.
	Ready bool
}

// Candidates appends to dst, in ascending order, the healthy and ready endpoints with the best
// priority. If no endpoint is healthy it ignores health, because the probes may be wrong.
func Candidates(dst []int, members []Member) []int {
	healthy := slices.ContainsFunc(members, func(m Member) bool { return m.Healthy })
	bestPriority, start := 0, len(dst)
	for i, m := range members {
		if !m.Ready || m.Healthy != healthy {
			continue
		}

		switch {
		case len(dst) == start || m.Priority < bestPriority:
			dst, bestPriority = append(dst[:start], i), m.Priority
		case m.Priority == bestPriority:
			dst = append(dst, i)
		}
	}
	return dst
}

// Round tracks failed attempts so that each endpoint is tried at most once before the sender backs
// off. The zero value is ready to use.
type Round struct{ failed []int }

// RecordFailure excludes endpoint from the round and reports whether fewer than limit attempts have
// failed.
func (r *Round) RecordFailure(endpoint, limit int) bool {
	r.failed = append(r.failed, endpoint)
	return len(r.failed) < limit
}

// Tried reports whether endpoint has failed in this round.
func (r *Round) Tried(endpoint int) bool { return slices.Contains(r.failed, endpoint) }

// Reset starts a new round.
func (r *Round) Reset() { r.failed = r.failed[:0] }
