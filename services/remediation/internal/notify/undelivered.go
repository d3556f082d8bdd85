package notify

import (
	"encoding/json"
	"slices"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

// undelivered returns the IDs of the incidents whose notifications wait for a failing receiver, latest first.
func (o *outbox) undelivered(r receiver.Receiver) (ids []string) {
	if r.Selector.OmitsIncidents {
		return nil
	}

	if r.Kind == receiver.Alertmanager {
		state, _ := o.state()
		for _, a := range r.Selector.FilterAlerts(state.Alerts) {
			ids = append(ids, a.Event.Incident.ID)
		}
	}

	for _, e := range o.waitingEvents(r) {
		if r.Selector.MatchesIncident(e.Incident) {
			ids = append(ids, e.Incident.ID)
		}
	}

	// Conditions of Triflow itself have no incident.
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })

	slices.Sort(ids)
	slices.Reverse(ids)
	return slices.Compact(ids)
}

// waitingEvent is an event with its position in the log.
type waitingEvent struct {
	event.Event
	sequence int64
}

// waitingEvents returns the undelivered events of a receiver in order. It omits the events that it cannot read, which
// the delivery reports.
func (o *outbox) waitingEvents(r receiver.Receiver) (events []waitingEvent) {
	if r.Kind == receiver.Alertmanager {
		return nil
	}

	o.mu.Lock()
	first, next := o.first(r.Name), o.current.Next
	o.mu.Unlock()

	for sequence := first; sequence < next; sequence++ {
		if o.isAhead(r.Name, sequence) {
			continue
		}

		var e event.Event

		stored, err := o.table.Get(o.tenant, rowID(sequence))
		if err == nil && json.Unmarshal(stored.GetValue(), &e) == nil {
			events = append(events, waitingEvent{Event: e, sequence: sequence})
		}
	}

	return events
}
