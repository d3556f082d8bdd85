// Package health derives the state of each service from open incidents and detection coverage. A
// service is healthy only if a fault in it would have been detected.
package health

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/describe"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
)

const (
	// failingRatio is the error ratio at which a service is failing rather than degraded.
	failingRatio = 0.1
	// refreshInterval is how often the list of services is saved for use during an outage.
	refreshInterval = 5 * time.Second
	// readTimeout leaves time to answer a request while a peer is unresponsive.
	readTimeout = 3 * time.Second

	healthy  = diagnosisv1.HealthState_HEALTH_STATE_HEALTHY
	degraded = diagnosisv1.HealthState_HEALTH_STATE_DEGRADED
	failing  = diagnosisv1.HealthState_HEALTH_STATE_FAILING
	unknown  = diagnosisv1.HealthState_HEALTH_STATE_UNKNOWN
)

// Incidents provides the open incidents; see monitor.Monitor.
type Incidents interface {
	Tenants() []string
	Open(tenant string) ([]*diagnosisv1.Incident, error)
}

// Reporter computes service states. It is safe for concurrent use.
type Reporter struct {
	peers     *peers.Client
	incidents Incidents

	mu   sync.Mutex                       // guards last
	last map[string][]*anomalyv1.Coverage // by tenant
}

// NewReporter returns a Reporter.
func NewReporter(client *peers.Client, incidents Incidents) *Reporter {
	return &Reporter{peers: client, incidents: incidents, last: map[string][]*anomalyv1.Coverage{}}
}

// Run saves the services of every tenant periodically until ctx is canceled.
func (r *Reporter) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, refreshInterval) {
		for _, name := range r.incidents.Tenants() {
			if _, err := r.coverage(tenant.NewContext(ctx, name)); err != nil {
				break // States reports the outage
			}
		}
	}
}

// coverage returns the current coverage or, with an error, the last known one.
func (r *Reporter) coverage(ctx context.Context) ([]*anomalyv1.Coverage, error) {
	current, err := r.peers.Coverage(ctx)
	name := tenant.FromContext(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(current) > 0 {
		r.last[name] = current
	} else if err == nil {
		delete(r.last, name)
	}
	return r.last[name], err
}

// States returns the states of the services of the tenant of ctx, ordered by name and ID. It fails
// only if a peer is unavailable and no services are known.
func (r *Reporter) States(ctx context.Context) ([]*diagnosisv1.ServiceState, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	coverage, errCoverage := r.coverage(ctx)
	active, errAnomalies := r.peers.ActiveAnomalies(ctx)
	active = slices.DeleteFunc(active, func(a *anomalyv1.Anomaly) bool { return !isFailure(a) })
	nodes, errGraph := r.peers.Services(ctx)
	open, errIncidents := r.incidents.Open(tenant.FromContext(ctx))
	var outage string
	switch {
	case errCoverage != nil || errAnomalies != nil:
		outage = "The anomaly service is unreachable."
	case errGraph != nil:
		outage = "Service statistics are unavailable."
	case errIncidents != nil:
		outage = "Incidents cannot be updated."
	}
	var states []*diagnosisv1.ServiceState
	for id, reason := range unmonitoredReasons(nodes, coverage) {
		s := &diagnosisv1.ServiceState{Service: entity.ServiceName(id), ServiceId: id, State: healthy}
		for _, i := range open {
			applyIncident(s, i)
		}
		applyFailures(s, active)
		if outage != "" || reason != "" && s.GetState() == healthy {
			s.State, s.Reason = unknown, cmp.Or(outage, reason)
		}
		states = append(states, s)
	}
	if len(states) == 0 {
		return nil, cmp.Or(errCoverage, errGraph)
	}
	slices.SortFunc(states, func(a, b *diagnosisv1.ServiceState) int {
		return cmp.Or(cmp.Compare(a.GetService(), b.GetService()), cmp.Compare(a.GetServiceId(), b.GetServiceId()))
	})
	return states, nil
}

// unmonitoredReasons returns, by service ID, why a fault could go undetected, or "". Incidents open
// only from request statistics, so a service needs requests in addition to coverage.
func unmonitoredReasons(nodes []*assemblyv1.Service, coverage []*anomalyv1.Coverage) map[string]string {
	reasons, active := map[string]string{}, map[string]bool{}
	for _, n := range nodes {
		reasons[n.GetId()], active[n.GetId()] = "Anomaly detection has not evaluated this service.", n.GetRed().GetRequests() > 0
	}
	for _, c := range coverage {
		id := c.GetServiceId()
		if reasons[id] = c.GetUnmonitoredReason(); reasons[id] == "" && !active[id] {
			reasons[id] = "No recent requests."
		}
	}
	return reasons
}

// applyIncident downgrades a service that has an active symptom in an incident or is its likely
// cause.
func applyIncident(s *diagnosisv1.ServiceState, i *diagnosisv1.Incident) {
	worsen := func(to diagnosisv1.HealthState, reason string) {
		if to > s.GetState() {
			s.State, s.Reason, s.IncidentId = to, reason, i.GetId()
		}
	}
	for _, a := range i.GetAnomalies() {
		if a.GetServiceId() != s.GetServiceId() || a.GetEndTime() != nil {
			continue
		}
		switch symptom, ok := cause.Increase(a); {
		case !ok || symptom.Family() == cause.Load:
		case isFailure(a):
			worsen(failing, describe.Anomaly(a))
		default:
			worsen(degraded, describe.Anomaly(a))
		}
	}
	if c := describe.LikelyCause(i); c.GetServiceId() == s.GetServiceId() {
		worsen(degraded, describe.Headline(c))
	}
}

// applyFailures marks a service as failing even if its anomalies have opened no incident, which can
// happen at low traffic.
func applyFailures(s *diagnosisv1.ServiceState, failures []*anomalyv1.Anomaly) {
	for _, a := range failures {
		if a.GetServiceId() == s.GetServiceId() && s.GetState() != failing {
			s.State, s.Reason = failing, describe.Anomaly(a)
		}
	}
}

func isFailure(a *anomalyv1.Anomaly) bool {
	symptom, ok := cause.Increase(a)
	return ok && symptom.Family() == cause.Errors && a.GetValue() >= failingRatio
}
