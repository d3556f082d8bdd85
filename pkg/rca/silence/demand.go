package silence

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
)

// demand describes the calls and messages to an entity while it sends no telemetry.
type demand int

// The demands.
const (
	// unknownDemand means that the entity has no known callers.
	unknownDemand demand = iota
	// noDemand means that its callers send nothing, so it is idle.
	noDemand
	// metDemand means that calls to it succeed, so only its telemetry is lost.
	metDemand
	// failedDemand means that calls to it fail.
	failedDemand
	// queuedDemand means that messages for it are still sent.
	queuedDemand
)

// demandOf returns the demand for an entity during its silence r. That of a host is the demand for
// the services on it, unless they answer. prepared is the result of series.Prepare for s.
func demandOf(s *evidence.Snapshot, prepared []series.Prepared, entity string, r evidence.Range) demand {
	const (
		// settling is the time in which calls that began before a silence end.
		settling = 10 * time.Second
		// minCalls exceeds the last few calls or messages of a sender that also stops.
		minCalls = 3
	)
	hasJobs := hasUnhandledJobs(s, entity, r)

	start := r.Start
	r.Start = r.Start.Add(min(settling, r.Duration()/2))
	targets := targetsOf(s, entity)
	var calls, failed, messages float64
	result := unknownDemand

	for n := range prepared {
		p := &prepared[n]
		kind, isTarget := targets[p.Peer]
		if !isTarget || !p.Ratio || len(p.Counts) == 0 || p.Signal == evidence.ConnectErrors {
			continue
		}
		if kind != evidence.Host {
			result = noDemand
		}

		for i, to := p.Bounds(r); i < to; i++ {
			// The first point of a metric also counts the successful calls before the silence.
			beganEarlier := p.Source == evidence.Metrics && (i == 0 || p.Times[i-1] < start)

			switch {
			case kind == evidence.Queue:
				messages += p.Counts[i]
			case !beganEarlier || p.Values[i] > 0:
				calls += p.Counts[i]
				failed += p.Counts[i] * p.Values[i]
			}
		}
	}

	switch {
	case messages >= minCalls && hasNoBacklog(s, prepared, targets, r, messages):
		return metDemand
	case failed >= minCalls && 2*failed >= calls:
		return failedDemand
	case messages >= minCalls, hasJobs:
		return queuedDemand
	case calls >= minCalls && result == noDemand:
		return metDemand
	}
	return result
}

// hasNoBacklog reports whether the metrics of the queues among targets, or of their broker, show that
// most of the messages sent in r were consumed.
func hasNoBacklog(s *evidence.Snapshot, prepared []series.Prepared, targets map[string]evidence.EntityKind, r evidence.Range, messages float64) bool {
	measured, backlog := false, 0.0
	for n := range prepared {
		p := &prepared[n]
		isBroker := func(e evidence.Edge) bool {
			return !e.Async && e.Callee == p.Entity && targets[e.Caller] == evidence.Queue
		}
		if p.Class != semantics.Lag {
			continue
		}

		concernsTarget := targets[p.Entity] == evidence.Queue || namesQueue(p, targets) || slices.ContainsFunc(s.Edges, isBroker)
		if from, to := p.Bounds(r); from < to && concernsTarget {
			measured = true
			backlog += p.Values[to-1]
		}
	}
	return measured && 4*backlog < messages
}

// namesQueue reports whether a label of p is the name of a queue among targets. Spans without the
// address of a broker give no other link to its metrics.
func namesQueue(p *series.Prepared, targets map[string]evidence.EntityKind) bool {
	for id, kind := range targets {
		_, name, _ := strings.Cut(entity.ServiceName(id), "@")
		if kind == evidence.Queue && slices.Contains(slices.Collect(maps.Values(p.Attributes)), name) {
			return true
		}
	}
	return false
}

// targetsOf returns the entities to which the demand for an entity is addressed. The value is Queue
// if they receive messages for it, and Host if they run on it.
func targetsOf(s *evidence.Snapshot, entity string) map[string]evidence.EntityKind {
	targets := map[string]evidence.EntityKind{entity: evidence.Service}
	for _, e := range s.Entities {
		if e.Kind == evidence.Queue && slices.Contains(s.Edges, evidence.Edge{Caller: e.ID, Callee: entity, Async: true}) {
			targets[e.ID] = evidence.Queue
		}
		if e.ID != entity && slices.ContainsFunc(e.Instances, func(i evidence.Instance) bool { return i.Host == entity }) {
			targets[e.ID] = evidence.Host
		}
	}
	return targets
}
