package notify

import (
	"context"
	"slices"

	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// unrouted returns the IDs of the pages in a state of o that no receiver selects, latest first. There
// are none if no tenant has a receiver of incidents.
func (n *Notifier) unrouted(o *outbox, state relay.State) (ids []string) {
	if len(withIncidents(n.receivers)) == 0 {
		return nil
	}

	receivers := n.receiversOf(o.tenant)

	for id, alerts := range state.Pages() {
		selects := func(r receiver.Receiver) bool { return len(r.Selector.FilterAlerts(alerts)) > 0 }
		if !slices.ContainsFunc(receivers, selects) && !o.hasSubscriber(id) {
			ids = append(ids, id)
		}
	}

	slices.Sort(ids)
	slices.Reverse(ids)
	return ids
}

// reportUnrouted logs and counts the pages that have become unrouted between two states.
func (n *Notifier) reportUnrouted(ctx context.Context, o *outbox, before, after relay.State) {
	known := n.unrouted(o, before)

	for _, id := range n.unrouted(o, after) {
		if !slices.Contains(known, id) {
			n.deps.Log.Warn("no receiver selects the incident", "tenant", o.tenant, "incident", id)
			n.metrics.unrouted.Add(ctx, 1)
		}
	}
}
