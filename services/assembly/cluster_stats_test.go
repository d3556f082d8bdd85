package assembly

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestClusterCountsMatchSingleReplica(t *testing.T) {
	cl := newCluster(t, 3)
	defer cl.close()

	reference := cl.standalone(t).withMetricStore(t)
	cl.nodes[0].withMetricStore(t)

	for _, node := range cl.nodes {
		node.anomaly.store = cl.nodes[0].anomaly.store
	}
	defer reference.close()

	for i := range uint64(12) {
		spans := ShopTraceAt(i+1, int(i*i)*10)
		if i%4 == 0 {
			spans = unwanted(spans...)
		}
		if i%3 == 0 { // a parent cycle
			spans[1].ScopeSpans[0].Spans[0].ParentSpanId = spans[1].ScopeSpans[0].Spans[1].SpanId
		}
		reference.push(i+1, spans...)
		cl.nodes[i%3].push(i+1, spans...)
	}

	for range 40 {
		cl.wait(time.Second)
		reference.publish()
		require.NoError(t, reference.flusher.Flush(context.Background()))
	}

	ctx := context.Background()
	for _, b := range cl.nodes {
		requireSameResponse(t, reference.server.GetLedger, b.server.GetLedger, new(assemblyv1.GetLedgerRequest))
		requireSameResponse(t, reference.server.ListQuality, b.server.ListQuality, new(assemblyv1.ListQualityRequest))
		requireSameResponse(t, reference.server.GetGraph, b.server.GetGraph, new(assemblyv1.GetGraphRequest))
		requireSameResponse(t, reference.server.GetGraph, b.server.GetGraph, &assemblyv1.GetGraphRequest{Window: durationpb.New(time.Hour)})
		requireSameResponse(t, reference.server.GetService, b.server.GetService, &assemblyv1.GetServiceRequest{Service: "cart"})
		requireSameResponse(t, reference.server.GetBottlenecks, b.server.GetBottlenecks, new(assemblyv1.GetBottlenecksRequest))
		requireSameResponse(t, reference.server.GetFlameGraph, b.server.GetFlameGraph, new(assemblyv1.GetFlameGraphRequest))
		var got []string
		for req := (&assemblyv1.ListControlFaultsRequest{PageSize: 1}); ; {
			page, err := b.server.ListControlFaults(ctx, req)
			require.NoError(t, err)

			got = append(got, faultTexts(page)...)
			if req.PageToken = page.GetNextPageToken(); req.PageToken == "" {
				break
			}
		}

		want, err := reference.server.ListControlFaults(ctx, new(assemblyv1.ListControlFaultsRequest))
		require.NoError(t, err)
		require.NotEmpty(t, got)
		require.ElementsMatch(t, faultTexts(want), got)
	}
}

func TestControlFlowOfRemoteTrace(t *testing.T) {
	cl := newCluster(t, 2)
	defer cl.close()
	cl.nodes[1].push(1, ShopTrace(1)...)

	state := func() assemblyv1.ControlState {
		f, err := cl.nodes[0].controlFlow(1)
		require.NoError(t, err)
		return f.GetState()
	}
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_CREATE, state())

	cl.nodes[1].sampler.down = true
	cl.advance(3 * time.Second)
	require.Error(t, cl.nodes[1].flusher.Flush(context.Background()))
	cl.nodes[1].live.Waiting()[0].State = control.StatePropagate // as during a failing commit
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_PROPAGATE, state())

	cl.nodes[1].live.Waiting()[0].State = control.StateCreate
	cl.nodes[1].sampler.down = false
	cl.wait(3 * time.Second)
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_TERMINATE, state())
}

// loadFields matches values that cannot be merged exactly across replicas.
var loadFields = regexp.MustCompile(` *(utilisation|(mean|peak)_concurrency):\S+`)

// requireSameResponse compares the responses of two replicas.
func requireSameResponse[Q any, A fmt.Stringer](t *testing.T, one, other func(context.Context, Q) (A, error), q Q) {
	t.Helper()

	want, err := one(context.Background(), q)
	require.NoError(t, err)
	got, err := other(context.Background(), q)
	require.NoError(t, err)
	require.Equal(t, loadFields.ReplaceAllString(want.String(), ""), loadFields.ReplaceAllString(got.String(), ""))
}

// faultTexts formats the fields that do not depend on arrival order.
func faultTexts(page *assemblyv1.ListControlFaultsResponse) (all []string) {
	for _, f := range page.GetFaults() {
		all = append(all, fmt.Sprint(f.GetCause(), f.GetClient(), f.GetService(), f.GetOperation(), f.GetCount(), f.GetFirstTime(), f.GetLastTime(), len(f.GetTraceIds())))
	}
	return all
}
