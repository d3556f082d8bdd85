package diagnosis

import (
	"cmp"
	"slices"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

// failingRatio is the error ratio at which a service is failing rather than degraded.
const failingRatio = 0.1

// serviceStates is an immutable list sorted by service name.
type serviceStates []*diagnosisv1.ServiceState

// publishStates recomputes the health of every service in the graph.
func (s *Service) publishStates() {
	latest := s.history.latest()
	var next serviceStates
	for _, n := range latest.raw.GetServices() {
		state := &diagnosisv1.ServiceState{Service: n.GetName()}
		if n.GetRed().GetRequests() > 0 {
			state.State = diagnosisv1.HealthState_HEALTH_STATE_HEALTHY
		}
		for _, open := range s.tracker.Open() {
			if f := s.incidents[open.ID]; f != nil {
				f.applyHealth(state)
			}
		}
		next = append(next, state)
	}
	slices.SortFunc(next, func(a, b *diagnosisv1.ServiceState) int { return cmp.Compare(a.GetService(), b.GetService()) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.health = next
}

// applyHealth downgrades a service that has an active symptom in this incident or is its likely
// cause.
func (s *incidentState) applyHealth(state *diagnosisv1.ServiceState) {
	worsen := func(to diagnosisv1.HealthState, reason string) {
		if to > state.State {
			state.State, state.Reason, state.IncidentId = to, reason, s.group.ID
		}
	}
	for _, a := range s.strongest() {
		m := toMember(a)
		if m.Service != state.GetService() || !m.Up || !m.End.IsZero() {
			continue
		}
		switch m.Symptom.Family() {
		case cause.Errors:
			worsen(health(a), describeAnomaly(a))
		case cause.Slow, cause.Fanout, cause.Roots:
			worsen(diagnosisv1.HealthState_HEALTH_STATE_DEGRADED, describeAnomaly(a))
		}
	}
	if len(s.causes) > 0 && s.causes[0].GetService() == state.GetService() && s.causes[0].GetConfidence() >= 0.5 {
		worsen(diagnosisv1.HealthState_HEALTH_STATE_DEGRADED, headline(s.causes[0]))
	}
}

func health(a *anomalyv1.Anomaly) diagnosisv1.HealthState {
	if a.GetValue() >= failingRatio {
		return diagnosisv1.HealthState_HEALTH_STATE_FAILING
	}
	return diagnosisv1.HealthState_HEALTH_STATE_DEGRADED
}

// states returns the current health of all services. The caller must not modify it.
func (s *Service) states() serviceStates {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.health
}
