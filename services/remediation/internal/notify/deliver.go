package notify

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

const (
	maxBackoff = 30 * time.Second
	// resendInterval is how often alerts are repeated. Alertmanager loses them when it restarts.
	resendInterval = time.Minute
	// idleInterval is how often an idle worker checks for alerts to repeat.
	idleInterval = 10 * time.Second
	// planWait is how long the first Slack message of an incident waits for a plan, which usually
	// follows 500 ms after the incident.
	planWait = 3 * time.Second
)

// deliver serves one receiver until ctx is done. Each round makes at most one request per tenant,
// so that one tenant's backlog does not block the others.
func (n *Notifier) deliver(ctx context.Context, r receiver.Receiver, wake <-chan struct{}) {
	send := n.sendEvent
	if r.Kind == receiver.Alertmanager {
		send = n.sendAlerts
	}

	retry := backoff.NewExponentialBackOff()
	retry.MaxInterval = maxBackoff
	for ctx.Err() == nil {
		idle := true
		for id, o := range n.allOutboxes() {
			if !r.Accepts(id) || !n.isDue(r, o) || ctx.Err() != nil {
				continue
			}

			idle = false
			if err := send(tenant.NewContext(ctx, id), r, o); err == nil {
				retry.Reset()
			} else if ctx.Err() == nil {
				delay := retryDelay(retry, err)
				n.deps.Log.Warn("notification failed", "receiver", r.Name, "tenant", id, "retry_in", delay, "error", err)
				_ = ctxtime.Sleep(ctx, delay) // the outer loop checks ctx
			}
		}
		if idle {
			select {
			case <-ctx.Done():
			case <-wake:
			case <-time.After(idleInterval):
			}
		}
	}
}

func retryDelay(retry backoff.BackOff, err error) time.Duration {
	if s := (receiver.StatusError{}); errors.As(err, &s) {
		return max(retry.NextBackOff(), s.RetryAfter)
	}
	return retry.NextBackOff()
}

// isDue reports whether r has undelivered notifications or alerts that must be repeated.
func (n *Notifier) isDue(r receiver.Receiver, o *outbox) bool {
	s, pending := o.status(r)
	if pending > 0 || r.Kind != receiver.Alertmanager {
		return pending > 0
	}

	state, version := o.state()
	hasAlerts := len(r.Selector.FilterAlerts(state.Alerts)) > 0
	return version > 0 && hasAlerts && n.deps.Now().Sub(s.lastSuccess) >= resendInterval
}

func (n *Notifier) sendAlerts(ctx context.Context, r receiver.Receiver, o *outbox) error {
	state, version := o.state()
	err := n.client.SendAlerts(ctx, r, r.Selector.FilterAlerts(state.Alerts))
	o.recordAttempt(r.Name, version, n.deps.Now(), err)
	n.metrics.countRequest(ctx, r.Name, err)
	return err
}

// sendEvent delivers, skips or drops the oldest undelivered event.
func (n *Notifier) sendEvent(ctx context.Context, r receiver.Receiver, o *outbox) error {
	e, sequence, err := o.peek(r.Name)
	if err != nil {
		return err
	}

	e, isSelected := o.filter(r, e)

	switch {
	case !isSelected:
	case n.deps.Now().Sub(e.Time) > relay.MaxAge:
		n.reportDropped(ctx, r, "expired", 1)
	default:
		if err := n.post(ctx, r, o, e); receiver.IsRejected(err) {
			n.reportDropped(ctx, r, "rejected", 1)
		} else if err != nil {
			return err
		}
	}

	evicted, err := o.advance(r.Name, sequence)
	if evicted > 0 {
		n.reportDropped(ctx, r, "overflow", evicted)
	}
	return err
}

// post makes one attempt to deliver e, and records the result.
func (n *Notifier) post(ctx context.Context, r receiver.Receiver, o *outbox, e event.Event) error {
	if r.Kind.IsChat() && e.Type == event.Opened {
		// The wait counts from the event, so the waits of simultaneous incidents do not add up.
		age := max(0, n.deps.Now().Sub(e.Time))
		if err := ctxtime.Sleep(ctx, planWait-age); err != nil {
			return err
		}

		state, _ := o.state()
		if latest, ok := state.Reported(e.Incident.ID); ok && r.Selector.MatchesIncident(latest) {
			e.Incident = latest
		}
	}

	var (
		thread string
		err    error
	)

	if r.Kind == receiver.SlackChannel {
		thread, err = n.client.SendInThread(ctx, r, e, o.thread(r.Name, e.Incident.ID))
	} else {
		err = n.client.Send(ctx, r, e)
	}

	o.recordAttempt(r.Name, 0, n.deps.Now(), err)
	n.metrics.countRequest(ctx, r.Name, err)
	if err != nil {
		return err
	}

	o.recordSent(r.Name, e, thread)
	return nil
}

func (n *Notifier) reportDropped(ctx context.Context, r receiver.Receiver, reason string, count int64) {
	n.deps.Log.Error("notifications dropped", "receiver", r.Name, "tenant", tenant.FromContext(ctx), "reason", reason, "count", count)
	n.metrics.countDropped(ctx, r.Name, reason, count)
}
