package query

import (
	"context"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
)

// Querier combines the store with the live traces and counters of all replicas. Unreachable peers do
// not fail a read but are recorded in the fanout.Missing of its context. Every method is scoped to the
// tenant of its context, which overrides Query.Tenant. It is safe for concurrent use.
type Querier struct {
	local *Local
	peers *fanout.Peers
}

// New returns a Querier. peers is nil for a single replica.
func New(local *Local, peers *fanout.Peers) *Querier { return &Querier{local: local, peers: peers} }

// ClockOffsets returns the locally estimated offset of each host from reference, and the reference
// that was used. An empty or unknown reference selects a default.
func (qr *Querier) ClockOffsets(ctx context.Context, reference string) (string, []skew.Clock) {
	return qr.local.Clocks.Peek(tenant.FromContext(ctx)).Clocks(reference, qr.local.Now())
}
