package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestAggregateTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, append(ShopTrace(1), ShopTrace(2)...)...)
	h.wait(3 * time.Second)
	server := h.server
	resp, err := server.AggregateTraces(context.Background(), &assemblyv1.AggregateTracesRequest{GroupBy: []string{"time", "service", "kind"}, MaxGroups: 2})
	require.NoError(t, err)
	require.Len(t, resp.GetGroups(), 2)
	first := resp.GetGroups()[0]
	require.Equal(t, []string{"2026-01-01T00:00:00Z", "cart", "server"}, first.GetValues())
	require.Equal(t, []float64{2, 0, 2}, []float64{first.GetCount(), first.GetErrorRatio(), float64(first.GetKept())})
	require.Equal(t, 50*time.Millisecond, first.GetMax().AsDuration())
	require.InEpsilon(t, 50e6, first.GetP50().AsDuration(), 0.016)
	require.InDelta(t, 4, resp.GetOther().GetCount(), 0)

	full, err := server.AggregateTraces(context.Background(), &assemblyv1.AggregateTracesRequest{
		Unit: assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES, Traces: &assemblyv1.SearchTracesRequest{Attribute: []string{"db.system.name=postgresql"}},
	})
	require.NoError(t, err)
	require.InDelta(t, 2, full.GetGroups()[0].GetCount(), 0)
	require.Nil(t, full.GetOther())
}

func TestAggregateValidatesRequest(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	_, err := h.server.AggregateTraces(context.Background(), &assemblyv1.AggregateTracesRequest{
		Traces: &assemblyv1.SearchTracesRequest{Attribute: []string{"odd"}}, Unit: assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES,
		GroupBy: []string{"kind", "services", "span.", "time", "time"}, Step: durationpb.New(time.Millisecond), MaxGroups: 10_001,
	})
	for _, want := range []string{
		`traces.attribute[0]: must be key=value, got "odd"`, `group_by[0]: "kind" applies to spans only`, "group_by[1]: must be service,",
		"group_by[2]: must be service,", "group_by: must have at most 4 elements, got 5", "step: must be between 1s and 24h, got 1ms", "max_groups: ", "10001",
	} {
		require.ErrorContains(t, err, want)
	}
}
