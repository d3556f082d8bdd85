package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// listLifetime is the time for which the list of the services of a tenant is reused.
	listLifetime = 10 * time.Second
	// maxHealthyIdleTime is the time without telemetry after which no service is known to be healthy: two default export
	// intervals of metrics.
	maxHealthyIdleTime = 2 * time.Minute
	// baselineTime is the time for which a service must have been known before its faults are detected.
	baselineTime = time.Minute
)

const (
	healthy  = diagnosisv1.HealthState_HEALTH_STATE_HEALTHY
	degraded = diagnosisv1.HealthState_HEALTH_STATE_DEGRADED
	failing  = diagnosisv1.HealthState_HEALTH_STATE_FAILING
	unknown  = diagnosisv1.HealthState_HEALTH_STATE_UNKNOWN
)

// knownService is an entity in the latest telemetry.
type knownService struct {
	hasBaseline bool
	peerIDs     []string
}

// ServiceStates returns the states of the services of the context's tenant, ordered by name and ID. open has its open
// incidents, latest first. It fails only if telemetry is unavailable and no services are known.
func (f *Follower) ServiceStates(ctx context.Context, open []*diagnosisv1.IncidentRecord) (states []*diagnosisv1.ServiceState, err error) {
	known, err := f.services(ctx)
	if err != nil {
		return nil, err
	}

	alerts, err := alertsByEntity(open)
	if err != nil {
		return nil, err
	}

	ids := slices.Collect(maps.Keys(known))
	for _, record := range open {
		ids = append(ids, record.GetIncident().GetServiceIds()...)
	}

	doubt := f.reasonToDoubt(tenant.FromContext(ctx))

	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		ownDoubt := doubt
		if !known[id].hasBaseline {
			ownDoubt = cmp.Or(doubt, "There is too little telemetry to compare with a baseline.")
		}

		s, err := stateOf(id, alerts[id], open, ownDoubt)
		if err != nil {
			return nil, err
		}

		states = append(states, s)
	}

	states = append(states, peerStates(states, known)...)
	slices.SortStableFunc(states, func(a, b *diagnosisv1.ServiceState) int { return cmp.Compare(a.GetService(), b.GetService()) })

	return states, nil
}

// peerStates returns a state for each ID that only the service graph has, such as sqlite for the databases of several services. It is
// the worst state of the entities for which the ID stands.
func peerStates(states []*diagnosisv1.ServiceState, known map[string]knownService) (peers []*diagnosisv1.ServiceState) {
	bestFirst := []diagnosisv1.HealthState{healthy, unknown, degraded, failing}
	worst := map[string]*diagnosisv1.ServiceState{}

	for _, s := range states {
		for _, id := range known[s.GetServiceId()].peerIDs {
			if slices.Index(bestFirst, s.GetState()) > slices.Index(bestFirst, worst[id].GetState()) || worst[id] == nil {
				worst[id] = s
			}
		}
	}

	for _, s := range states {
		delete(worst, s.GetServiceId())
	}

	for _, id := range slices.Sorted(maps.Keys(worst)) {
		peer := proto.CloneOf(worst[id])
		peer.Service = entity.ServiceName(id)
		peer.ServiceId = id
		peers = append(peers, peer)
	}

	return peers
}

// services returns the entities in the latest telemetry of the context's tenant, by ID. The caller must not modify the result.
func (f *Follower) services(ctx context.Context) (map[string]knownService, error) {
	f.mu.Lock()
	state, pollErr := f.tenants[tenant.FromContext(ctx)], f.pollErr

	if state == nil {
		f.mu.Unlock()
		return nil, pollErr
	}

	known, listed, judged := state.services, state.listed, state.loop.GetJudged()
	f.mu.Unlock()

	if len(known) > 0 && (pollErr != nil || f.deps.Now().Sub(listed) < listLifetime) {
		return known, nil
	}

	sightings, err := f.deps.Facts.Sightings(ctx)
	if err != nil && len(known) > 0 {
		return known, nil
	}
	if err != nil {
		return nil, err
	}

	services := map[string]knownService{}

	for id, s := range sightings {
		if id == entity.Identified(id) {
			hasBaseline := known[id].hasBaseline || s.FirstWindow <= judged-baselineTime.Milliseconds()
			services[id] = knownService{hasBaseline: hasBaseline, peerIDs: s.PeerIDs}
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	state.services = services
	state.listed = f.deps.Now()

	return services, nil
}

// reasonToDoubt says why a fault of a tenant could go undetected, or returns "".
func (f *Follower) reasonToDoubt(name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()

	switch s := f.tenants[name]; {
	case f.pollErr != nil:
		return "The anomaly service is unreachable."
	case f.idleTime(s) > maxHealthyIdleTime, !s.failingSince.IsZero(), since(0, s.loop.GetDelay()) > maxHealthyIdleTime:
		return "No recent telemetry has been analyzed."
	}

	return ""
}

// alertsByEntity returns the firing alerts of some incidents, for each of their parties and for the cause of their incident.
func alertsByEntity(records []*diagnosisv1.IncidentRecord) (map[string][]*alert.Alert, error) {
	all := map[string][]*alert.Alert{}

	for _, record := range records {
		g, err := incident.DecodeGroup(record.GetGroup().GetAlerts())
		if err != nil {
			return nil, fmt.Errorf("incident %s: %w", record.GetIncident().GetId(), err)
		}

		cause := report.FirstCause(record.GetIncident()).GetServiceId()

		for _, a := range g {
			if !a.IsFiring() || a.Kind == detect.LostTelemetry {
				continue
			}

			for _, id := range append(a.Parties(), cause) {
				all[id] = append(all[id], a)
			}
		}
	}

	return all, nil
}

// stateOf returns the most probable state of an entity. doubt is the result of reasonToDoubt.
func stateOf(id string, alerts []*alert.Alert, open []*diagnosisv1.IncidentRecord, doubt string) (*diagnosisv1.ServiceState, error) {
	h, err := incident.HealthOf(alerts)
	if err != nil {
		return nil, fmt.Errorf("infer the state of %s: %w", id, err)
	}

	worst := worstIncident(id, open)
	s := &diagnosisv1.ServiceState{
		Service: entity.ServiceName(id), ServiceId: id, IncidentId: worst.GetId(), Reason: worst.GetTitle(),
		Posterior: &diagnosisv1.StatePosterior{Healthy: h.Healthy, Degraded: h.Degraded, Failing: h.Failing},
	}

	switch {
	case h.Failing > max(h.Healthy, h.Degraded):
		s.State = failing
	case h.Degraded > h.Healthy:
		s.State = degraded
	case worst.GetTelemetryLost():
		s.State = unknown
		s.Posterior = &diagnosisv1.StatePosterior{Unknown: 1}
	case worst.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO && len(alerts) == 0: // the harm passes through the entity
		s.State = degraded
		s.Posterior = &diagnosisv1.StatePosterior{Degraded: 1}
	case doubt != "":
		s.State = unknown
		s.Reason = doubt
		s.Posterior = &diagnosisv1.StatePosterior{Unknown: 1}
	default:
		s.State = healthy
	}

	return s, nil
}

// worstIncident returns the first of the most severe incidents that affect an entity, or nil.
func worstIncident(id string, open []*diagnosisv1.IncidentRecord) (worst *diagnosisv1.Incident) {
	for _, record := range open {
		if i := record.GetIncident(); slices.Contains(i.GetServiceIds(), id) && i.GetSeverity() > worst.GetSeverity() {
			worst = i
		}
	}

	return worst
}
