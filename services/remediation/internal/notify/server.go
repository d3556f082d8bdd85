package notify

import (
	"context"
	"crypto/rand"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

// ListReceivers returns the tenant's receivers. Their status covers only the tenant's notifications
// and excludes tests.
func (n *Notifier) ListReceivers(ctx context.Context, _ *remediationv1.ListReceiversRequest) (*remediationv1.ListReceiversResponse, error) {
	resp := new(remediationv1.ListReceiversResponse)
	for _, r := range n.receiversOf(tenant.FromContext(ctx)) {
		resp.Receivers = append(resp.Receivers, n.describe(ctx, r))
	}

	if o := n.allOutboxes()[tenant.FromContext(ctx)]; o != nil {
		state, _ := o.state()
		resp.UnroutedIncidentIds = n.unrouted(o, state)
	}
	return resp, nil
}

// TestReceivers sends a test notification to the tenant's receivers in parallel.
func (n *Notifier) TestReceivers(ctx context.Context, _ *remediationv1.TestReceiversRequest) (*remediationv1.TestReceiversResponse, error) {
	receivers := n.receiversOf(tenant.FromContext(ctx))
	if len(receivers) == 0 {
		return nil, status.Error(codes.FailedPrecondition,
			"the tenant has no receivers; set --notify-alertmanager, --notify-slack, --notify-slack-channel, --notify-pagerduty or --notify-webhook, with TENANT=URL unless it is default")
	}

	e := event.Event{ID: rand.Text(), Type: event.Test, Time: n.deps.Now().UTC()}
	resp := new(remediationv1.TestReceiversResponse)
	var requests sync.WaitGroup
	for _, r := range receivers {
		result := n.describe(ctx, r)
		resp.Receivers = append(resp.Receivers, result)
		requests.Go(func() {
			if err := n.client.Send(ctx, r, e); err != nil {
				result.Error = err.Error()
			} else {
				result.Error, result.LastSuccessTime = "", timestamppb.New(n.deps.Now())
			}
		})
	}
	requests.Wait()
	return resp, nil
}

func (n *Notifier) describe(ctx context.Context, r receiver.Receiver) *remediationv1.Receiver {
	out := &remediationv1.Receiver{Name: r.Name, Kind: string(r.Kind), Selector: r.Selector.String()}
	if r.Kind == receiver.PagerDuty {
		out.Selector = "events=alerts"
	}

	o := n.allOutboxes()[tenant.FromContext(ctx)]
	if o == nil {
		return out
	}

	s, pending := o.status(r)
	out.Pending = int32(pending + s.waitingReplies)
	out.UnmatchedGroups = s.unmatched

	if !s.lastSuccess.IsZero() {
		out.LastSuccessTime = timestamppb.New(s.lastSuccess)
	}
	if s.err != nil {
		out.Error = s.err.Error()
		out.UndeliveredIncidentIds = o.undelivered(r)
	}
	return out
}
