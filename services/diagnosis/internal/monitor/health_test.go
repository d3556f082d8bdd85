package monitor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestServiceWithHarmedEntriesIsNotHealthy(t *testing.T) {
	r := HealthReport{Services: []result.Health{{Entity: "orders", Healthy: 1}, {Entity: "web", Healthy: 1}}}
	open := &diagnosisv1.IncidentRecord{
		Incident: &diagnosisv1.Incident{
			Id: "1", Severity: diagnosisv1.Severity_SEVERITY_INFO, ServiceIds: []string{"db", "orders", "web"},
			Impact: &diagnosisv1.Impact{Summary: "9 of 9 requests failed."},
		},
		Signals: []*diagnosisv1.IncidentRecord_Signal{{Entity: "web", Peer: "db", Harm: "failed"}},
	}

	states := r.States([]*diagnosisv1.IncidentRecord{open})
	require.Equal(t, diagnosisv1.HealthState_HEALTH_STATE_HEALTHY, states[0].GetState(), "it is only on the path")
	require.Equal(t, diagnosisv1.HealthState_HEALTH_STATE_DEGRADED, states[1].GetState())
	require.Equal(t, "9 of 9 requests failed.", states[1].GetReason())
	require.Equal(t, "1", states[1].GetIncidentId())
}
