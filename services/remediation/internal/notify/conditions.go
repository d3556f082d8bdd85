package notify

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

const (
	checkInterval = 10 * time.Second
	// maxBlockedTime is how long events may fail to be stored, as during a failover, before that is reported.
	maxBlockedTime = 30 * time.Second
)

// reportConditions reports the conditions of Triflow itself to the receivers of the default tenant until
// ctx is done. They bypass the event log, which a full disk would block.
func (n *Notifier) reportConditions(ctx context.Context) {
	receivers := withIncidents(n.receiversOf(tenant.Default))
	if len(receivers) == 0 {
		return
	}

	ctx = tenant.NewContext(ctx, tenant.Default)
	heartbeat := event.Condition{Name: "TriflowHeartbeat", Severity: "none", Summary: "Triflow is running", Since: n.deps.Now().UTC()}
	sent := make([]map[string]event.Event, len(receivers))

	var current map[string]event.Event

	for range ctxtime.Ticks(ctx, checkInterval) {
		now, previous := n.deps.Now().UTC(), current
		current = map[string]event.Event{}

		for _, c := range slices.Concat(n.deps.Conditions(ctx, now), n.storageConditions(now)) {
			e := conditionEvent(event.Failing, c, now)
			e.CreateTime = cmp.Or(previous[c.Name].CreateTime, now)
			current[c.Name] = e
		}
		if n.heartbeat {
			current[heartbeat.Name] = event.Event{ID: rand.Text(), Type: event.Heartbeat, Time: now, Condition: heartbeat}
		}
		var requests sync.WaitGroup
		for i, r := range receivers {
			requests.Go(func() { sent[i] = n.sendConditions(ctx, r, sent[i], current) })
		}
		requests.Wait()
	}
}

// storageConditions returns a condition if the events of a tenant cannot be stored, and thus are not sent.
func (n *Notifier) storageConditions(now time.Time) []event.Condition {
	var longest time.Duration
	for _, o := range n.allOutboxes() {
		longest = max(longest, o.blockedFor(now))
	}

	if longest < maxBlockedTime {
		return nil
	}

	return []event.Condition{{
		Name: "TriflowNotificationsBlocked", Severity: "critical", Since: now.Add(-longest),
		Summary: "Triflow cannot store notifications, so it does not report incidents; check its log and its list of incidents",
	}}
}

// conditionEvent derives the ID from the condition, so that a retry has the same one.
func conditionEvent(typ event.Type, c event.Condition, now time.Time) event.Event {
	id := fmt.Sprintf("%s-%d-%s", c.Name, c.Since.UnixMilli(), strings.TrimPrefix(string(typ), "triflow."))
	return event.Event{ID: id, Type: typ, Time: now, Condition: c}
}

// sendConditions sends the differences between the events that r has received and the current ones,
// both by condition name. It returns those that r has received afterward, so a failure is retried.
func (n *Notifier) sendConditions(ctx context.Context, r receiver.Receiver, sent, current map[string]event.Event) map[string]event.Event {
	due := map[string]event.Event{}
	for name, e := range sent {
		if _, ok := current[name]; !ok {
			due[name] = conditionEvent(event.Recovered, e.Condition, n.deps.Now().UTC())
		}
	}

	for name, e := range current {
		if e.Type == event.Heartbeat && r.Kind.IsChat() {
			continue
		}

		last, isSent := sent[name]
		repeats := r.Kind == receiver.Alertmanager || e.Type == event.Heartbeat
		isResendDue := repeats && e.Time.Sub(last.Time) > resendInterval-checkInterval/2

		switch {
		case !isSent:
			e.Delay = e.DelayAt(n.deps.Now())
			due[name] = e
		case isResendDue:
			e.Delay = last.Delay
			due[name] = e
		}
	}

	received := map[string]event.Event{}
	maps.Copy(received, sent)

	for _, name := range slices.Sorted(maps.Keys(due)) {
		err := n.client.Send(ctx, r, due[name])
		n.metrics.countRequest(ctx, r.Name, err)
		if err != nil && !receiver.IsRejected(err) {
			n.deps.Log.Warn("notification failed", "receiver", r.Name, "condition", name, "error", err)
			break
		}

		received[name] = due[name]
		if due[name].Type == event.Recovered {
			delete(received, name)
		}
	}
	return received
}
