package follow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// listLifetime is the time for which the list of the services of a tenant is reused.
	listLifetime = 15 * time.Second
	// maxHealthyIdleTime is the time without telemetry after which no service is known to be healthy: two default export
	// intervals of metrics.
	maxHealthyIdleTime = 2 * time.Minute
)

const (
	healthy  = diagnosisv1.HealthState_HEALTH_STATE_HEALTHY
	degraded = diagnosisv1.HealthState_HEALTH_STATE_DEGRADED
	failing  = diagnosisv1.HealthState_HEALTH_STATE_FAILING
	unknown  = diagnosisv1.HealthState_HEALTH_STATE_UNKNOWN
)

// ServiceStates returns the states of the services of the context's tenant, ordered by name and ID. open has its open
// incidents, latest first. It fails only if telemetry is unavailable and no services are known.
func (f *Follower) ServiceStates(ctx context.Context, open []*diagnosisv1.IncidentRecord) (states []*diagnosisv1.ServiceState, err error) {
	ids, err := f.services(ctx)
	if err != nil {
		return nil, err
	}

	for _, record := range open {
		ids = append(ids, record.GetIncident().GetServiceIds()...)
	}

	doubt := f.reasonToDoubt(tenant.FromContext(ctx))

	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		s := stateOf(id, open)

		if s.GetState() == healthy && doubt != "" {
			s.State = unknown
			s.Reason = doubt
		}

		s.Posterior = &diagnosisv1.StatePosterior{
			Healthy: indicator(s, healthy), Degraded: indicator(s, degraded), Failing: indicator(s, failing), Unknown: indicator(s, unknown),
		}
		states = append(states, s)
	}

	slices.SortStableFunc(states, func(a, b *diagnosisv1.ServiceState) int { return cmp.Compare(a.GetService(), b.GetService()) })

	return states, nil
}

func indicator(s *diagnosisv1.ServiceState, state diagnosisv1.HealthState) float64 {
	if s.GetState() == state {
		return 1
	}

	return 0
}

// services returns the IDs of the entities in the latest telemetry of the context's tenant. The caller may modify the result.
func (f *Follower) services(ctx context.Context) ([]string, error) {
	f.mu.Lock()
	state, pollErr := f.tenants[tenant.FromContext(ctx)], f.pollErr

	if state == nil {
		f.mu.Unlock()
		return nil, pollErr
	}

	known, listed := slices.Clone(state.services), state.listed
	f.mu.Unlock()

	if len(known) > 0 && (pollErr != nil || f.deps.Now().Sub(listed) < listLifetime) {
		return known, nil
	}

	identities, err := f.deps.Facts.Identities(ctx, time.Time{})
	if err != nil && len(known) == 0 {
		return nil, err
	}
	if err != nil {
		return known, nil
	}

	var ids []string

	for _, e := range identities {
		if id := e.GetId(); id == entity.Identified(id) {
			ids = append(ids, id)
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	state.services = ids
	state.listed = f.deps.Now()

	return slices.Clone(ids), nil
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

// stateOf returns the worst state that the open incidents give to an entity.
func stateOf(id string, open []*diagnosisv1.IncidentRecord) *diagnosisv1.ServiceState {
	s := &diagnosisv1.ServiceState{Service: entity.ServiceName(id), ServiceId: id, State: healthy}
	order := []diagnosisv1.HealthState{healthy, unknown, degraded, failing}

	for _, record := range open {
		i := record.GetIncident()
		if !slices.Contains(i.GetServiceIds(), id) {
			continue
		}

		if state := stateIn(i, id); slices.Index(order, state) > slices.Index(order, s.GetState()) {
			s.State = state
			s.IncidentId = i.GetId()
			s.Reason = i.GetTitle()
		}
	}

	return s
}

// stateIn returns the state of one of the services of an open incident.
func stateIn(i *diagnosisv1.Incident, id string) diagnosisv1.HealthState {
	if i.GetTelemetryLost() {
		return unknown
	}

	isCause := report.FirstCause(i).GetServiceId() == id

	for _, a := range i.GetAlerts() {
		kind := detect.Kind(a.GetKind())

		isFiringPage := a.GetResolveTime() == nil && a.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO
		stillWorks := slices.Contains([]detect.Kind{detect.Slow, detect.Degraded, detect.Missing, detect.NewErrorLog, detect.SilentReplica}, kind)

		if isFiringPage && !stillWorks && (isCause || a.GetOwnerId() == id || a.GetServiceId() == id) {
			return failing
		}
	}

	return degraded
}
