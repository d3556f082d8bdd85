package detect

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// This file has the evidence that a service without spans still works, so that only its telemetry is lost.

const (
	// maxUnhandledShare is the part of the recent messages that a working consumer may not have handled yet. It is a guess.
	maxUnhandledShare = 0.25
	// minLagMessages is the number of messages that must have been sent before a low lag shows anything.
	minLagMessages = 3
	// lagLifetime is the time for which a lag is current. It allows for one missing point at the default interval of a minute.
	lagLifetime = 2 * maxLearnedGap
)

// lag is the number of messages of a topic that its consumers have not committed.
type lag struct {
	Window   int64
	Messages float64
}

// addLag adds the lag of one partition or group. The length of a queue is no substitute, because it omits the messages that a
// blocked consumer has received.
func (m *metrics) addLag(p *series.Point, now int64) {
	if p.Meaning.Class != semantics.Lag || p.Meaning.Subject[semantics.Topic] == "" {
		return
	}

	l := m.Lags[p.Entity]
	if l.Window != now {
		l = lag{Window: now}
	}

	l.Messages += p.Value
	m.Lags[p.Entity] = l
}

// lagOf returns the current lag of the topic to which an operation sends.
func (w *window) lagOf(send *operation) (l lag, ok bool) {
	l, ok = w.lags[w.names.Service(send.Key.Peer.ID, "")]
	return l, ok && elapsed(l.Window, w.End) <= lagLifetime
}

// messagesSince returns the number of messages that an operation usually sends between two windows.
func (op *operation) messagesSince(from, to int64) float64 {
	return op.recentRate() * float64((to-from)/stepMillis)
}

// worksWithoutSpans reports whether an operation that has no spans in the window still runs.
func (w *window) worksWithoutSpans(op *operation) bool {
	switch {
	case w.servesWithoutSpans(op.service):
		return true
	case op.Key.Class == Request:
		return w.servesCallees(op) || w.hasLostHosts(op.Key.Service)
	}

	return w.consumesWithoutSpans(op.Key.Service)
}

// consumesWithoutSpans reports whether a consumer that has no spans in the window still handles its messages.
func (w *window) consumesWithoutSpans(service string) bool {
	jobs := w.profile.byKey[Operation{Class: Job, Service: service}]
	if jobs == nil || jobs.service.sendsSpans(w) {
		return false
	}

	return w.hasLostHosts(service) || w.keepsLagLow(jobs)
}

// keepsLagLow reports whether each topic of a consumer has far less lag than it has received messages since the last job.
func (w *window) keepsLagLow(jobs *operation) bool {
	var sent float64

	for _, send := range w.demandFor(jobs.Key.Service).sends {
		l, ok := w.lagOf(send)
		messages := send.messagesSince(jobs.Last+stepMillis, min(l.Window, send.LastSuccess))

		if !ok || l.Messages > maxUnhandledShare*max(0, messages) {
			return false
		}

		sent += max(0, messages)
	}

	return sent >= minLagMessages
}

// consumerWait returns the time for which the messages of a consumer may wait before that is an alert.
func (w *window) consumerWait(service string) time.Duration {
	jobs := w.profile.byKey[Operation{Class: Job, Service: service}]
	if jobs == nil || w.failsScrapes(service) {
		return 0
	}

	// The next point of the lag will show whether the consumer works.
	for _, send := range w.demandFor(service).sends {
		if l, ok := w.lagOf(send); ok && jobs.Last < w.End && send.messagesSince(jobs.Last+stepMillis, l.Window) < minLagMessages {
			return lagLifetime
		}
	}

	return rebalanceTime
}

// failsScrapes reports whether no instance of a service answers its scrapes. Spans are pushed and scrapes are pulled, so a fault
// of the telemetry pipeline rarely stops both.
func (w *window) failsScrapes(service string) bool {
	return w.states.FailsScrapes(w.names.Service(service, ""), w.End)
}

// hasLostHosts reports whether the spans of all hosts of a service are lost. The agent of a host exports for all of its services, so
// it suffices that one of them still answers its callers.
func (w *window) hasLostHosts(service string) bool {
	if w.lostServices == nil {
		w.lostServices = w.findLostServices()
	}

	return w.lostServices[service]
}

// findLostServices returns the result of hasLostHosts for each service that has sent spans.
func (w *window) findLostServices() map[string]bool {
	lastOfHost, lastOfService := map[string]int64{}, map[string]int64{}

	for sender, last := range w.profile.Senders {
		if sender.Signal == entity.Traces {
			lastOfHost[sender.Host] = max(lastOfHost[sender.Host], last)
			lastOfService[sender.Service.ID()] = max(lastOfService[sender.Service.ID()], last)
		}
	}

	type placement struct{ service, host string }

	var current []placement

	isLost := map[string]bool{}

	for sender, last := range w.profile.Senders {
		id := sender.Service.ID()
		if sender.Signal != entity.Traces || elapsed(last, lastOfService[id]) > LearningDelay {
			continue
		}

		current = append(current, placement{id, sender.Host})

		if s := w.profile.byService[id]; s != nil && sender.Host != "" && s.LastLostSpans > lastOfHost[sender.Host] {
			isLost[sender.Host] = true
		}
	}

	services := map[string]bool{}

	for _, p := range current {
		hasOnlyLostHosts, isListed := services[p.service]
		services[p.service] = isLost[p.host] && (hasOnlyLostHosts || !isListed)
	}

	return services
}

// servesCallees reports whether a service that only the silent service of an operation calls still has requests.
func (w *window) servesCallees(op *operation) bool {
	// The calls of a request that hangs have their spans.
	if op.service.sendsSpans(w) {
		return false
	}

	for _, callee := range w.soleCallees(op) {
		// Its last requests may have ended a little later than the last requests of its caller.
		if requests := w.profile.byKey[Operation{Class: Request, Service: callee}]; requests != nil && requests.Last > op.Last+stepMillis {
			return true
		}
	}

	return false
}

// soleCallees returns the services that had nearly all of their requests from the service of an operation when that became silent.
// The profile goes on learning their requests, which then have no caller.
func (w *window) soleCallees(op *operation) []string {
	s := op.service
	if s.SoleCalleesTime == op.Last {
		return s.SoleCallees
	}

	s.SoleCalleesTime = op.Last
	s.SoleCallees = nil

	for callee, d := range w.demands {
		requests := w.profile.byKey[Operation{Class: Request, Service: callee}]

		if requests != nil && requests.Requests > 0 && d.callers[s.ID] >= maxShare*requests.Requests {
			s.SoleCallees = append(s.SoleCallees, callee)
		}
	}

	slices.Sort(s.SoleCallees)

	return s.SoleCallees
}
