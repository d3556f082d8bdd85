package notify

import (
	"cmp"
	"context"
	"errors"
	"slices"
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

// tenantRetry is the backoff of a tenant whose last request has failed for a reason that may not
// apply to other events. A change of the outbox ends the wait, so that a new page is tried at once.
type tenantRetry struct {
	backoff backoff.BackOff
	time    time.Time
	version int64
}

func newBackOff() backoff.BackOff {
	b := backoff.NewExponentialBackOff()
	b.MaxInterval = maxBackoff

	return b
}

// deliver serves one receiver until ctx is done. Each round delivers at most one event per tenant
// from the head of its log, so that one tenant's backlog does not block the others.
func (n *Notifier) deliver(ctx context.Context, r receiver.Receiver, wake <-chan struct{}) {
	send := n.sendEvent
	if r.Kind == receiver.Alertmanager {
		send = n.sendAlerts
	}

	receiverBackoff := newBackOff()
	retries := map[string]*tenantRetry{}

	for ctx.Err() == nil {
		pause := idleInterval

		for id, o := range n.allOutboxes() {
			if !r.Accepts(id) || !n.isDue(r, o) || ctx.Err() != nil {
				continue
			}

			_, version := o.state()

			retry := retries[id]
			if retry != nil && retry.version == version && time.Until(retry.time) > 0 {
				pause = min(pause, time.Until(retry.time))
				continue
			}

			pause = 0

			switch err := send(tenant.NewContext(ctx, id), r, o); {
			case err == nil:
				receiverBackoff.Reset()
				delete(retries, id)
			case ctx.Err() != nil:
			case receiver.MayConcernOneEvent(err):
				retry = cmp.Or(retry, &tenantRetry{backoff: newBackOff()})
				retries[id] = retry

				delay := retry.backoff.NextBackOff()
				retry.time = time.Now().Add(delay)
				retry.version = version

				n.deps.Log.Warn("notification failed", "receiver", r.Name, "tenant", id, "retry_in", delay, "error", err)
			default:
				delay := retryDelay(receiverBackoff, err)
				n.deps.Log.Warn("notification failed", "receiver", r.Name, "tenant", id, "retry_in", delay, "error", err)
				_ = ctxtime.Sleep(ctx, delay) // the outer loop checks ctx
			}
		}

		if pause > 0 {
			select {
			case <-ctx.Done():
			case <-wake:
			case <-time.After(pause):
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

// alertDelays has the delay of the first delivery of each alert, by its PageKey and CreateTime.
// Repetitions state the same delay.
type alertDelays map[string]event.Delay

func (n *Notifier) sendAlerts(ctx context.Context, r receiver.Receiver, o *outbox) error {
	state, version := o.state()
	alerts := r.Selector.FilterAlerts(state.Alerts)
	accepted, delays := o.alertDelays(r.Name), alertDelays{}

	for i := range alerts {
		e := &alerts[i].Event
		if e.CreateTime.IsZero() { // an earlier version has stored the alert
			continue
		}

		key := alerts[i].Labels.PageKey() + " " + e.CreateTime.Format(time.RFC3339Nano)

		delay, isAccepted := accepted[key]
		if !isAccepted {
			delay = e.DelayAt(n.deps.Now())
		}

		e.Delay = delay
		delays[key] = delay
	}

	err := n.client.SendAlerts(ctx, r, alerts)
	o.recordAttempt(r.Name, version, n.deps.Now(), err)
	n.metrics.countRequest(ctx, r.Name, err)
	if err != nil {
		return err
	}

	return o.setAlertDelays(r.Name, delays)
}

// sendEvent delivers, skips or drops the oldest undelivered event.
func (n *Notifier) sendEvent(ctx context.Context, r receiver.Receiver, o *outbox) error {
	e, sequence, err := o.peek(r.Name)
	if err != nil {
		return err
	}

	if !o.isAhead(r.Name, sequence) {
		err = n.handle(ctx, r, o, waitingEvent{Event: e, sequence: sequence})
	}
	if receiver.MayConcernOneEvent(err) {
		err = cmp.Or(n.sendOtherIncidents(ctx, r, o, e.Incident.ID), err)
		o.recordAttempt(r.Name, 0, n.deps.Now(), err)
	}
	if err != nil {
		return err
	}

	evicted, err := o.advance(r.Name, sequence)
	if evicted > 0 {
		n.reportDropped(ctx, r, "overflow", evicted)
	}
	return err
}

// sendOtherIncidents delivers the events that wait behind an event that the receiver does not accept.
// The events of each incident stay in order. It returns an error that applies to all events.
func (n *Notifier) sendOtherIncidents(ctx context.Context, r receiver.Receiver, o *outbox, failedIncidentID string) error {
	failed := map[string]bool{failedIncidentID: true}

	for _, e := range o.waitingEvents(r) {
		if failed[e.Incident.ID] {
			continue
		}

		switch err := n.handle(ctx, r, o, e); {
		case err == nil:
			o.markAhead(r.Name, e.sequence)
		case receiver.MayConcernOneEvent(err):
			failed[e.Incident.ID] = true
		default:
			return err
		}
	}

	return nil
}

// handle delivers, skips or drops an event. After an error, the event must be tried again.
func (n *Notifier) handle(ctx context.Context, r receiver.Receiver, o *outbox, waiting waitingEvent) error {
	e, isSelected := o.filter(r, waiting.Event)
	if !isSelected {
		return nil
	}

	if n.isExpired(o, e) {
		n.reportDropped(ctx, r, "expired", 1)
		return nil
	}

	err := n.post(ctx, r, o, e, waiting.sequence)
	if receiver.IsRejected(err) {
		n.reportDropped(ctx, r, "rejected", 1)
		return nil
	}

	return err
}

// isExpired reports whether an event is too old to be sent. A page does not expire while its incident is open.
func (n *Notifier) isExpired(o *outbox, e event.Event) bool {
	if n.deps.Now().Sub(e.Time) <= relay.MaxAge {
		return false
	}

	state, _ := o.state()
	isPage := e.Type == event.Opened || e.Type == event.Escalated

	return !isPage || !slices.Contains(state.OpenIncidents(), e.Incident.ID)
}

// post makes one attempt to deliver e, and records the result.
func (n *Notifier) post(ctx context.Context, r receiver.Receiver, o *outbox, e event.Event, sequence int64) error {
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

	e.Delay = e.DelayAt(n.deps.Now())

	var (
		thread string
		err    error
	)

	if r.Kind == receiver.SlackChannel {
		thread, err = n.client.SendInThread(ctx, r, e, o.beginAttempt(r.Name, e.Incident.ID, sequence))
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
