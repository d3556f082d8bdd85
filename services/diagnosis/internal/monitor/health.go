package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// window is the length of the latest data that is assessed. It is the default export interval of
	// metrics.
	window = time.Minute
	// missedExports is the number of sampling intervals without data after which a report expires.
	missedExports = 3
)

// HealthReport is an assessment of the services of a tenant.
type HealthReport struct {
	Services []result.Health
	// Time and Expiry are wall-clock times.
	Time, Expiry time.Time
	// Partial is true if a store was unavailable.
	Partial bool

	outdated bool
}

// assessHealth returns the states at the end of a snapshot.
func assessHealth(s *evidence.Snapshot, detection *rca.Detection, now time.Time) HealthReport {
	r := evidence.Range{Start: s.Range.End.Add(-window), End: s.Range.End}

	hosts := map[string]bool{}
	for _, e := range s.Entities {
		hosts[e.ID] = e.Kind == evidence.Host
	}

	health := detection.Health(r)
	services := slices.DeleteFunc(health, func(h result.Health) bool { return hosts[h.Entity] })
	return HealthReport{
		Services: services,
		Time:     now, Expiry: now.Add(max(window, missedExports*shortestInterval(s))), Partial: s.Partial,
	}
}

// shortestInterval returns the least time between the last two points of a series, or 0.
func shortestInterval(s *evidence.Snapshot) (shortest time.Duration) {
	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 1 {
			interval := times[len(times)-1].Sub(times[len(times)-2])
			if shortest == 0 || interval < shortest {
				shortest = interval
			}
		}
	}
	return shortest
}

// Unknown returns the same services in the unknown state.
func (r HealthReport) Unknown(reason string) HealthReport {
	r.outdated = true
	r.Services = slices.Clone(r.Services)
	for i, h := range r.Services {
		r.Services[i] = result.Health{Entity: h.Entity, State: result.Unknown, Unknown: 1, Reason: reason}
	}
	return r
}

// States returns the states ordered by name and ID. open has the open incidents, latest first.
func (r HealthReport) States(open []*diagnosisv1.IncidentRecord) []*diagnosisv1.ServiceState {
	states := make([]*diagnosisv1.ServiceState, len(r.Services))
	for n, h := range r.Services {
		s := &diagnosisv1.ServiceState{Service: entity.ServiceName(h.Entity), ServiceId: h.Entity, Reason: h.Reason}
		for _, record := range open {
			i := record.GetIncident()
			if c := report.FirstCause(i); c.GetServiceId() == h.Entity {
				// The service can be healthy only if the diagnosis is wrong.
				h.Degraded += h.Healthy * c.GetConfidence()
				h.Healthy *= 1 - c.GetConfidence()
				if !r.outdated { // the incident explains its silence
					h.Failing += h.Unknown * c.GetConfidence()
					h.Unknown *= 1 - c.GetConfidence()
				}

				s.IncidentId = i.GetId()
				s.Reason = h.Reason
				if h.Reason == "" {
					s.Reason = c.GetTitle()
				}
				break
			}
			if s.GetIncidentId() == "" && slices.Contains(i.GetServiceIds(), h.Entity) {
				s.IncidentId = i.GetId()
				if i.GetTelemetryLost() {
					h.Unknown += h.Healthy
					h.Healthy = 0
					s.Reason = i.GetTitle()
				}
			}
		}

		// The recent baseline may include the harm, but the incident does not depend on that.
		if record := harming(open, h.Entity); record != nil {
			h.Degraded += h.Healthy
			h.Healthy = 0
			s.Reason = cmp.Or(s.GetReason(), record.GetIncident().GetImpact().GetSummary())
		}

		if r.Partial {
			h.Unknown += h.Healthy
			h.Healthy = 0
			if s.GetReason() == "" {
				s.Reason = "Traces or logs are unavailable."
			}
		}

		s.Posterior = &diagnosisv1.StatePosterior{Healthy: h.Healthy, Degraded: h.Degraded, Failing: h.Failing, Unknown: h.Unknown}
		s.State = mostProbable(h)
		if s.GetState() == diagnosisv1.HealthState_HEALTH_STATE_HEALTHY {
			s.Reason = ""
		}

		states[n] = s
	}

	slices.SortFunc(states, compareStates)
	return states
}

// harming returns the first incident that harms an entry operation of a service, or nil.
func harming(open []*diagnosisv1.IncidentRecord, service string) *diagnosisv1.IncidentRecord {
	for _, record := range open {
		if record.GetIncident().GetImpact().GetServiceId() == service {
			return record
		}

		for _, s := range record.GetSignals() {
			isRequestHarm := s.GetHarm() != "" || s.GetKind() == string(fact.Latency) || s.GetKind() == string(fact.Errors)
			if s.GetEntity() == service && isRequestHarm {
				return record
			}
		}
	}
	return nil
}

// compareStates orders states by service name and then by service ID.
func compareStates(a, b *diagnosisv1.ServiceState) int {
	if c := cmp.Compare(a.GetService(), b.GetService()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetServiceId(), b.GetServiceId())
}

func mostProbable(h result.Health) diagnosisv1.HealthState {
	switch max(h.Healthy, h.Degraded, h.Failing, h.Unknown) {
	case h.Failing:
		return diagnosisv1.HealthState_HEALTH_STATE_FAILING
	case h.Degraded:
		return diagnosisv1.HealthState_HEALTH_STATE_DEGRADED
	case h.Healthy:
		return diagnosisv1.HealthState_HEALTH_STATE_HEALTHY
	}
	return diagnosisv1.HealthState_HEALTH_STATE_UNKNOWN
}

// ServiceStates implements api.Monitor.
func (m *Monitor) ServiceStates(ctx context.Context, open []*diagnosisv1.IncidentRecord) ([]*diagnosisv1.ServiceState, error) {
	assessment, err := m.Health(tenant.FromContext(ctx))
	return assessment.States(open), err
}
