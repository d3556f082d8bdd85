package api

import (
	"cmp"
	"slices"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// fillQuality estimates the missing fields of q from assembled traces. Values derived from SDK
// sequence numbers are exact and take precedence.
func (s *Server) fillQuality(tenant string, signal handoffv1.Signal, service string, q *ingestionv1.Quality) {
	if signal != handoffv1.Signal_SIGNAL_TRACES || q.Accuracy == nil {
		return
	}

	traces := s.tenants.Peek(tenant).peerStats().traces[service]
	if traces.GetTraces() == 0 {
		return
	}

	complement := func(part uint64) *float64 {
		share := 1 - float64(min(part, traces.GetTraces()))/float64(traces.GetTraces())
		return &share
	}
	if q.Completeness == nil {
		q.Completeness = complement(traces.GetIncomplete())
	}
	if q.Consistency == nil {
		q.Consistency = complement(traces.GetInconsistent())
	}
}

// ServiceStats returns statistics for up to q.Limit service and signal pairs, busiest first.
func (s *Server) ServiceStats(q senderstats.Query) []senderstats.ServiceStats {
	all := s.deps.Senders.ServiceStats(s.deps.Now(), q)
	slices.SortStableFunc(all, func(a, b senderstats.ServiceStats) int { return cmp.Compare(b.Items, a.Items) })
	all = all[:min(q.Limit, len(all))]
	for _, f := range all {
		s.fillQuality(f.Tenant, f.Signal, f.Service, f.Quality)
	}
	return all
}
