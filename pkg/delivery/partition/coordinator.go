package partition

import (
	"context"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// coordinator follows the stored assignment and changes it while it holds the lease. The lease keeps
// senders with different views of the instances from undoing each other's changes. Correctness
// depends only on the compare-and-set.
type coordinator struct {
	*Distributor
	renewed time.Time // last renewal of the lease, or zero if it is not held
}

// run reconciles the assignment until ctx is done.
func (c *coordinator) run(ctx context.Context) {
	failing := false
	for range ctxtime.TicksFromNow(ctx, c.cfg.Health.Interval) {
		err := c.reconcile(ctx)
		c.markLoaded()
		current, _ := c.latest.get()
		discovered, _ := c.cfg.Members.Addresses()
		isSingleInstance := current == nil && len(discovered) < 2
		if ctx.Err() != nil || isSingleInstance {
			continue // a single instance needs no assignment
		}

		if err != nil && !failing {
			c.cfg.Logger.Warn("failed to update partition assignment", "epoch", current.GetEpoch(), "error", err)
		}

		if failing = err != nil; failing && current == nil {
			c.onFault(handoff.Fault{Kind: handoff.Unreachable, Message: "partitions are not assigned: " + err.Error()})
		}
	}
}

func (c *coordinator) reconcile(ctx context.Context) error {
	stored, etag, err := c.cfg.Store.Load(ctx)
	if err != nil {
		return err
	}

	c.latest.update(stored)
	current, _ := c.latest.get()
	eligible := c.eligible(current)
	if len(eligible) == 0 {
		return nil // the fault may be local, so let the lease expire
	}

	next := rebalance(current, eligible, max(current.GetEpoch(), stored.GetEpoch())+1)
	// The epochs also differ if the store has lost the assignment, which is then saved again.
	unchanged := next.GetEpoch() == stored.GetEpoch()
	renewalDue := !c.renewed.IsZero() && time.Since(c.renewed) >= leaseTTL/3
	if unchanged && !renewalDue {
		return nil
	}

	leader, err := c.cfg.Store.Lead(ctx, c.cfg.Name)
	if err != nil {
		return err
	}

	if !leader {
		c.renewed = time.Time{}
		return nil
	}

	c.renewed = time.Now()
	if unchanged {
		return nil
	}

	if err := c.cfg.Store.Save(ctx, next, etag); err != nil {
		return err
	}

	c.cfg.Logger.Info("assigned partitions", "epoch", next.GetEpoch(), "partitions", len(next.GetOwners()), "instances", eligible)
	c.latest.update(next)
	return nil
}

// eligible returns the discovered instances that may own partitions: owners until they are
// unhealthy, and others if their last probe succeeded. It returns nil if no assignment is needed or
// an instance has not been probed yet.
func (c *coordinator) eligible(current *handoffv1.Assignment) (addresses []string) {
	discovered, _ := c.cfg.Members.Addresses()
	if current == nil && len(discovered) < 2 {
		return nil
	}

	c.mu.Lock()
	members := c.members
	c.mu.Unlock()

	for _, address := range discovered {
		m := findMember(members, address)
		if m == nil {
			return nil
		}

		health, probed, err := m.state()
		if !probed {
			return nil
		}

		if !health.Unhealthy && (err == nil || owns(current, m.address)) {
			addresses = append(addresses, m.address)
		}
	}

	return addresses
}
