package notify

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/storage/table"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// maxEvents is the length of a tenant's event log. A receiver that lags further loses the oldest.
const maxEvents = 1000

// row is an event.Event in JSON. It is empty once no receiver needs the event.
type row = *wrapperspb.BytesValue

func rowID(sequence int64) string { return fmt.Sprintf("%016x", sequence) }

// checkpoint is committed atomically with new events, so each event is appended exactly once.
type checkpoint struct {
	State relay.State
	// Next is the sequence number of the next event.
	Next int64
	// Erased is the sequence number of the first event whose row is not empty.
	Erased int64 `json:",omitempty"`
	// Cursors has the first undelivered event of each receiver of incidents other than an Alertmanager.
	Cursors map[string]int64
	// Subscriptions has the same keys as Cursors.
	Subscriptions map[string]subscriptions
	// Replies has the recent alerts of other systems that each receiver was sent.
	Replies map[string]replies `json:",omitempty"`
	// AlertDelays has the firing alerts that each Alertmanager has accepted.
	AlertDelays map[string]alertDelays `json:",omitempty"`
}

// outbox is the event log and alert set of one tenant. It is safe for concurrent use.
type outbox struct {
	tenant string
	table  *table.Table[row]
	// selectors has the same keys as checkpoint.Cursors.
	selectors map[string]receiver.Selector

	mu      sync.Mutex // guards the fields below and orders commits
	current checkpoint
	// version counts the changes of the state. It is 0 until the first snapshot after a start, so
	// that outdated alerts are not sent.
	version  int64
	statuses map[string]deliveryStatus // by receiver
	// progress has the same keys as checkpoint.Cursors.
	progress map[string]*progress
	// failingSince is the time since which new events cannot be stored, or zero.
	failingSince time.Time
}

// progress is the part of a receiver's position in the log that is not stored.
type progress struct {
	// unattempted is the first event from which none can have reached the receiver.
	unattempted int64
	// ahead has the events after the cursor that need no delivery, because they have passed a failing event.
	ahead map[int64]bool
}

// deliveryStatus describes the attempts for one receiver and tenant since the process started.
type deliveryStatus struct {
	lastSuccess time.Time
	err         error
	// version is the last outbox version that an Alertmanager accepted.
	version int64
	// waitingReplies counts the alerts whose facts await delivery. unmatched has the latest groups without a page, and is not modified.
	waitingReplies int64
	unmatched      []*remediationv1.UnmatchedGroup
}

// loadOutbox reads a tenant's checkpoint. A new receiver starts at the end of the log.
func loadOutbox(t *table.Table[row], tenantID string, receivers []receiver.Receiver) (*outbox, error) {
	o := &outbox{tenant: tenantID, table: t, selectors: map[string]receiver.Selector{}, statuses: map[string]deliveryStatus{}}
	data, err := t.Checkpoint(tenantID)
	if err == nil && data != nil {
		err = json.Unmarshal(data, &o.current)
	}
	if err != nil {
		return nil, fmt.Errorf("load notifications of tenant %s: %w", tenantID, err)
	}

	stored := o.current
	o.current.Cursors = map[string]int64{}
	o.current.Subscriptions = map[string]subscriptions{}
	o.current.Replies = map[string]replies{}
	o.current.AlertDelays = map[string]alertDelays{}
	o.progress = map[string]*progress{}

	for _, r := range receivers {
		if delays := stored.AlertDelays[r.Name]; delays != nil {
			o.current.AlertDelays[r.Name] = delays
		}

		if sent := stored.Replies[r.Name]; sent != nil {
			o.current.Replies[r.Name] = sent
		}

		if r.Accepts(tenantID) && r.Kind != receiver.Alertmanager && !r.Selector.OmitsIncidents {
			o.selectors[r.Name] = r.Selector
			o.progress[r.Name] = &progress{unattempted: stored.Next, ahead: map[int64]bool{}}
			o.current.Cursors[r.Name], o.current.Subscriptions[r.Name] = stored.position(r.Name)
		}
	}
	return o, nil
}

// position returns the cursor and the subscriptions with which a receiver resumes.
func (c checkpoint) position(name string) (int64, subscriptions) {
	cursor, isKnown := c.Cursors[name]
	if !isKnown {
		return c.Next, subscriptions{}
	}
	if stored := c.Subscriptions[name]; stored != nil {
		return cursor, stored
	}

	// The checkpoint is from a version in which each receiver got all incidents.
	all := subscriptions{}
	for id, r := range c.State.Records {
		if !r.Held {
			all[id] = subscription{}
		}
	}
	return cursor, all
}

// state returns the current state and its version.
func (o *outbox) state() (relay.State, int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.current.State, o.version
}

// update appends the events that a snapshot causes. It writes nothing if nothing changed.
func (o *outbox) update(snapshot relay.Snapshot, now time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()

	err := o.apply(snapshot, now)

	// A snapshot of only the plans follows each failure, and lacks the events that could not be stored.
	switch {
	case err != nil:
		o.failingSince = cmp.Or(o.failingSince, now)
	case !snapshot.PlansOnly:
		o.failingSince = time.Time{}
	}

	return err
}

// apply implements update. The caller must hold o.mu.
func (o *outbox) apply(snapshot relay.Snapshot, now time.Time) error {
	t := o.current.State.Next(snapshot, now)
	if !t.Changed {
		o.current.State, o.version = t.State, max(o.version, 1)
		return nil
	}

	o.subscribeRestored(t.Restored)

	next, rows := o.current, map[string]row{}
	next.State = t.State
	for _, e := range t.Events {
		e.ID = rand.Text()
		data, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("encode notification: %w", err)
		}

		rows[rowID(next.Next)] = wrapperspb.Bytes(data)
		next.Next++
	}
	if err := o.commit(rows, next); err != nil {
		return err
	}

	o.version++
	return nil
}

// blockedFor returns the time for which new events could not be stored, or 0.
func (o *outbox) blockedFor(now time.Time) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()

	return now.Sub(cmp.Or(o.failingSince, now))
}

// subscribeRestored assumes that the receivers that select an incident were sent it before the
// backup. The caller must hold o.mu.
func (o *outbox) subscribeRestored(incidents []event.Incident) {
	for name, selector := range o.selectors {
		for _, in := range incidents {
			if selector.MatchesIncident(in) {
				o.current.Subscriptions[name][in.ID] = newSubscription(in)
			}
		}
	}
}

// filter returns the event that r gets in place of e, or false if it gets none.
func (o *outbox) filter(r receiver.Receiver, e event.Event) (event.Event, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	all := o.current.Subscriptions[r.Name]
	if e.Type == event.Opened { // a reopened incident is selected anew
		delete(all, e.Incident.ID)
	}
	return all.filter(r, e)
}

// hasSubscriber reports whether a receiver other than an Alertmanager was sent an incident.
func (o *outbox) hasSubscriber(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, all := range o.current.Subscriptions {
		if _, ok := all[id]; ok {
			return true
		}
	}
	return false
}

// recordSent records that a receiver has accepted e. The next call of advance stores that.
func (o *outbox) recordSent(name string, e event.Event, thread string) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.current.Subscriptions[name].record(e, thread)
}

// beginAttempt records that an event is about to be sent to a receiver, and describes the earlier deliveries.
func (o *outbox) beginAttempt(name, incidentID string, sequence int64) receiver.Attempt {
	o.mu.Lock()
	defer o.mu.Unlock()

	s, p := o.current.Subscriptions[name][incidentID], o.progress[name]
	attempt := receiver.Attempt{Thread: s.Thread, PageDelay: s.PageDelay, IsRetry: sequence < p.unattempted}
	p.unattempted = max(p.unattempted, sequence+1)

	return attempt
}

// markAhead records that an event after the cursor of a receiver needs no delivery.
func (o *outbox) markAhead(name string, sequence int64) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.progress[name].ahead[sequence] = true
}

// isAhead reports whether markAhead was called for an event.
func (o *outbox) isAhead(name string, sequence int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	return o.progress[name].ahead[sequence]
}

// alertDelays returns the delays of the alerts that an Alertmanager has accepted. The caller must not modify them.
func (o *outbox) alertDelays(name string) alertDelays {
	o.mu.Lock()
	defer o.mu.Unlock()

	return o.current.AlertDelays[name]
}

// setAlertDelays stores the delays if they have changed. They apply even if the write fails.
func (o *outbox) setAlertDelays(name string, delays alertDelays) error {
	o.mu.Lock()
	defer o.mu.Unlock()

	if maps.Equal(delays, o.current.AlertDelays[name]) {
		return nil
	}

	o.current.AlertDelays[name] = delays

	return o.commit(nil, o.current)
}

// replies returns a copy of the replies of a receiver.
func (o *outbox) replies(name string) replies {
	o.mu.Lock()
	defer o.mu.Unlock()

	copied := replies{}
	maps.Copy(copied, o.current.Replies[name])

	return copied
}

// setReplies stores a copy of the replies of a receiver. They apply even if the write fails, so that a full disk does not repeat them.
func (o *outbox) setReplies(name string, all replies) error {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.current.Replies[name] = maps.Clone(all)

	return o.commit(nil, o.current)
}

// peek returns a receiver's oldest undelivered event and its sequence number. One must be pending.
func (o *outbox) peek(name string) (e event.Event, sequence int64, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	sequence = o.first(name)
	stored, err := o.table.Get(o.tenant, rowID(sequence))
	if err == nil {
		err = json.Unmarshal(stored.GetValue(), &e)
	}
	if err != nil {
		return event.Event{}, 0, fmt.Errorf("read notification: %w", err)
	}
	return e, sequence, nil
}

// first returns the oldest retained event that is undelivered. The caller must hold o.mu.
func (o *outbox) first(name string) int64 {
	return max(o.current.Cursors[name], o.current.Next-maxEvents)
}

// advance moves a receiver's cursor past an event and returns the number of earlier events that
// were evicted before delivery. The cursor moves even if the write fails, so that a full disk does
// not repeat notifications.
func (o *outbox) advance(name string, sequence int64) (evicted int64, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	evicted = sequence - o.current.Cursors[name]
	o.current.Cursors[name] = sequence + 1
	maps.DeleteFunc(o.progress[name].ahead, func(s int64, _ bool) bool { return s <= sequence })
	o.pruneSubscriptions(name)
	return evicted, o.commit(nil, o.current)
}

// pruneSubscriptions removes the subscriptions for which no event can follow. The caller must hold o.mu.
func (o *outbox) pruneSubscriptions(name string) {
	if o.current.Cursors[name] < o.current.Next {
		return
	}

	for id := range o.current.Subscriptions[name] {
		if _, ok := o.current.State.Records[id]; !ok {
			delete(o.current.Subscriptions[name], id)
		}
	}
}

// commit stores new events and a checkpoint, which becomes the current one. The caller must hold o.mu.
func (o *outbox) commit(events map[string]row, c checkpoint) error {
	needed := c.Next
	for _, cursor := range c.Cursors {
		needed = min(needed, cursor)
	}

	rows := map[string]row{}
	maps.Copy(rows, events)

	// Events quote telemetry, which must not outlive its deletion. The rows remain, because they list the tenant.
	for c.Erased = max(c.Erased, c.Next-maxEvents); c.Erased < needed; c.Erased++ {
		rows[rowID(c.Erased)] = wrapperspb.Bytes(nil)
	}

	data, err := json.Marshal(c)
	if err == nil {
		err = o.table.Commit(o.tenant, rows, data)
	}
	if err != nil {
		return fmt.Errorf("store notifications: %w", err)
	}

	o.current = c

	return nil
}

// recordAttempt records the result of a request. version is that of the alerts sent, if any.
func (o *outbox) recordAttempt(name string, version int64, now time.Time, err error) {
	o.updateStatus(name, func(s *deliveryStatus) {
		s.err = err
		if err == nil {
			s.lastSuccess, s.version = now, version
		}
	})
}

// updateStatus changes the status of a receiver.
func (o *outbox) updateStatus(name string, change func(*deliveryStatus)) {
	o.mu.Lock()
	defer o.mu.Unlock()

	s := o.statuses[name]
	change(&s)
	o.statuses[name] = s
}

// status returns the status of a receiver and the number of its undelivered events or alerts.
func (o *outbox) status(r receiver.Receiver) (s deliveryStatus, pending int64) {
	o.mu.Lock()
	defer o.mu.Unlock()

	s = o.statuses[r.Name]

	switch {
	case r.Selector.OmitsIncidents:
	case r.Kind != receiver.Alertmanager:
		// The event at the cursor always counts, so that the cursor moves past it.
		if pending = o.current.Next - o.first(r.Name); pending > 0 {
			pending = max(1, pending-int64(len(o.progress[r.Name].ahead)))
		}
	case s.version != o.version || s.err != nil:
		pending = int64(len(r.Selector.FilterAlerts(o.current.State.Alerts)))
	}

	return s, pending
}
