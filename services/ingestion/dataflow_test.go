package ingestion

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

type fakeSampling struct{ list samplingv1.ListAgentsResponse }

func (f *fakeSampling) ListAgents(context.Context, *samplingv1.ListAgentsRequest, ...grpc.CallOption) (*samplingv1.ListAgentsResponse, error) {
	return &f.list, nil
}

func TestDataFlowIncludesPeerServices(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)
	r := startWithConsumer(t, smallConfig(), t.TempDir(), to, to, noop.Meter{}, func(d *Deps) {
		d.Assembly = &fakeAssembly{ledger: assemblyv1.GetLedgerResponse{Kept: 10, Forwarded: 4, Dropped: []*assemblyv1.DroppedCount{
			{Reason: "late_sampled_out", Spans: 1}, {Reason: "malformed", Spans: 5}, {Reason: "sampled_out", Spans: 89},
		}}}
		d.Sampling = &fakeSampling{samplingv1.ListAgentsResponse{
			Agents: []*samplingv1.Agent{
				{InstanceId: "01", Attributes: map[string]string{"service.name": "collector"}, Documents: []string{"agent.collector"}},
				{InstanceId: "02", Attributes: map[string]string{"service.name": "collector"}, Documents: []string{"agent.collector"}},
				{InstanceId: "03"},
			},
			RemoteSamplers: []*samplingv1.RemoteSampler{{Service: "unknown_service", Responses: 7}},
		}}
	})
	r.RequireServing(t)
	var flow *ingestionv1.GetDataFlowResponse
	require.Eventually(t, func() bool {
		flow, _ = r.api.GetDataFlow(t.Context(), nil)
		return slices.ContainsFunc(flow.GetNodes(), func(n *ingestionv1.FlowNode) bool { return n.GetId() == "assembly/kept" })
	}, 10*time.Second, time.Millisecond)

	roles, edges := map[string]ingestionv1.FlowRole{}, map[string]uint64{}
	for _, n := range flow.GetNodes() {
		require.NotContains(t, roles, n.GetId())
		roles[n.GetId()] = n.GetRole()
	}

	for _, e := range flow.GetEdges() {
		require.Contains(t, roles, e.GetFrom())
		require.Contains(t, roles, e.GetTo())
		if e.GetTransform() == ingestionv1.FlowTransform_FLOW_TRANSFORM_SAMPLE || e.GetDirection() == ingestionv1.FlowDirection_FLOW_DIRECTION_REVERSE {
			edges[e.GetFrom()+" "+e.GetTo()] = e.GetItems()
		}
	}
	require.Equal(t, map[string]uint64{
		"sink/assembly assembly/kept": 10, "sink/assembly assembly/sampled-out": 90, "sink/assembly assembly/forwarded": 4,
		"configuration/remote-sampling producer/unknown_service": 7, "configuration/opamp producer/collector": 2,
	}, edges)
	require.Equal(t, ingestionv1.FlowRole_FLOW_ROLE_STAGE, roles["sink/assembly"])
	require.Equal(t, ingestionv1.FlowRole_FLOW_ROLE_PRODUCER, roles["producer/collector"])
}
