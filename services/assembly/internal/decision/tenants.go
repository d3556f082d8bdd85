package decision

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

const (
	// maxTenants bounds the cached policy sets. An evicted tenant's policies are loaded again on
	// demand, and its unreported traffic is lost.
	maxTenants = 2048
	// reportIdleTimeout is how long after its last trace a tenant's traffic is still reported.
	reportIdleTimeout = 10 * time.Minute
	// maxConcurrentCalls lets the proposals of several tenants share a Raft log entry.
	maxConcurrentCalls = 16
)

// tenantBatch holds the traces of one tenant.
type tenantBatch struct {
	proposer *proposer
	traces   []*livetraces.Trace
}

// proposerOf returns the proposer of a tenant, creating it if necessary.
func (dc *Decider) proposerOf(owner string, now time.Time) *proposer {
	p := dc.proposers[owner]
	if p == nil {
		if len(dc.proposers) >= maxTenants {
			delete(dc.proposers, dc.leastRecentlyUsed().tenant)
		}

		p = newProposer(dc.cfg.Sampling, owner, now)
		p.keepOpenedBefore = dc.cfg.KeepOpenedBefore
		dc.proposers[owner] = p
	}

	if now.Sub(p.lastUsed) > reportIdleTimeout { // no report has checked the epoch since
		p.outdated = true
		p.report.since = now
	}

	p.lastUsed = now
	return p
}

// leastRecentlyUsed returns the proposer that has been idle the longest, or nil if there is none.
func (dc *Decider) leastRecentlyUsed() *proposer {
	var oldest *proposer
	for _, p := range dc.proposers {
		if oldest == nil || p.lastUsed.Before(oldest.lastUsed) {
			oldest = p
		}
	}
	return oldest
}

// splitByTenant groups traces, preserving their order within each tenant.
func (dc *Decider) splitByTenant(traces []*livetraces.Trace, now time.Time) (batches []tenantBatch) {
	if hasMultipleTenants(traces) {
		byTenant := func(a, b *livetraces.Trace) int { return strings.Compare(a.Tenant, b.Tenant) }
		traces = slices.SortedStableFunc(slices.Values(traces), byTenant)
	}

	from := 0
	for i, t := range traces {
		if i+1 == len(traces) || traces[i+1].Tenant != t.Tenant {
			batches = append(batches, tenantBatch{dc.proposerOf(t.Tenant, now), traces[from : i+1]})
			from = i + 1
		}
	}
	return batches
}

func hasMultipleTenants(traces []*livetraces.Trace) bool {
	for _, t := range traces {
		if t.Tenant != traces[0].Tenant {
			return true
		}
	}
	return false
}

// proposeByTenant decides each trace with the policies of its tenant.
func (dc *Decider) proposeByTenant(ctx context.Context, now time.Time, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	batches := dc.splitByTenant(traces, now)
	decided := make([][]DecidedTrace, len(batches))
	var group errgroup.Group
	group.SetLimit(maxConcurrentCalls)

	for i, b := range batches {
		group.Go(func() (err error) {
			decided[i], err = b.proposer.propose(tenant.NewContext(ctx, b.proposer.tenant), now, b.traces)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	for _, b := range batches { // until now, a retry had to reuse the outcomes of every tenant
		b.proposer.evaluated = nil
	}
	return slices.Concat(decided...), nil
}

// ReportTraffic sends the traffic reports that are due.
func (dc *Decider) ReportTraffic(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	now := dc.cfg.Now()
	var group errgroup.Group
	group.SetLimit(maxConcurrentCalls)

	for owner, p := range dc.proposers {
		if now.Sub(p.lastUsed) <= reportIdleTimeout && p.report.due(now) {
			group.Go(func() error { return p.report.send(tenant.NewContext(ctx, owner), now, dc.cfg.Node, p) })
		}
	}
	return group.Wait()
}
