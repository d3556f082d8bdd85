package notify

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// PurgeNotifications implements NotificationService.
func (n *Notifier) PurgeNotifications(ctx context.Context, _ *remediationv1.PurgeNotificationsRequest) (*remediationv1.PurgeNotificationsResponse, error) {
	if o := n.allOutboxes()[tenant.FromContext(ctx)]; o != nil {
		if err := o.redact(); err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
	}

	if err := n.table.Purge(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return &remediationv1.PurgeNotificationsResponse{}, nil
}

// redact replaces the checkpoint with one that does not quote telemetry.
func (o *outbox) redact() error {
	o.mu.Lock()
	defer o.mu.Unlock()

	next := o.current
	next.State = next.State.Redacted()

	return o.commit(nil, next)
}
