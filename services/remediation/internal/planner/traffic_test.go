package planner

import (
	"testing"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestShare(t *testing.T) {
	rate := func(r float64) *assemblyv1.Red { return &assemblyv1.Red{Rate: r} }
	graph := &assemblyv1.GetGraphResponse{
		Services: []*assemblyv1.Service{
			{Id: "browser"}, {Id: "web", Red: rate(80)}, {Id: "admin", Red: rate(20)}, {Id: "cart", Red: rate(40)}, {Id: "down"}, {Id: "db", Red: rate(300)},
		},
		Edges: []*assemblyv1.Edge{
			{ClientId: "browser", ServerId: "web", Red: rate(50)},
			{ClientId: "web", ServerId: "cart", Red: rate(40)},
			{ClientId: "web", ServerId: "down", Red: rate(10)},
			{ClientId: "web", ServerId: "db", Red: rate(300)},
		},
	}

	for service, want := range map[string]float64{"web": 0.8, "cart": 0.4, "down": 0.1, "db": 1} {
		require.InDelta(t, want, *trafficShare(graph, service, nil), 1e-9, service)
	}
	require.InDelta(t, 0.1, *trafficShare(graph, "cart", &remediationv1.BlastRadius{AffectedReplicas: 1, TotalReplicas: 4}), 1e-9)
	require.InDelta(t, 0.04, *trafficShare(graph, "cart", &remediationv1.BlastRadius{AffectedReplicas: 1, TotalReplicas: 1, OtherReplicas: 9}), 1e-9)
	require.Nil(t, trafficShare(graph, "unknown", nil))
	require.Nil(t, trafficShare(&assemblyv1.GetGraphResponse{Services: graph.Services[:1]}, "browser", nil))
}
