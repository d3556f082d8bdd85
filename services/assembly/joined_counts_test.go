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
)

func TestClusterCountsMatchSingleReplica(t *testing.T) {
	e := newEstate(t, 3)
	defer e.close()
	alone := e.single(t)
	defer alone.close()
	for i := range uint64(12) {
		spans := shopAt(i+1, int(i*i)*10)
		if i%4 == 0 {
			spans = unwanted(spans...)
		}
		if i%3 == 0 { // a parent cycle
			spans[1].ScopeSpans[0].Spans[0].ParentSpanId = spans[1].ScopeSpans[0].Spans[1].SpanId
		}
		alone.push(i+1, spans...)
		e.nodes[i%3].push(i+1, spans...)
	}
	for range 40 {
		e.wait(time.Second)
		require.NoError(t, alone.flusher.settle(context.Background()))
	}
	ctx := context.Background()
	for _, b := range e.nodes {
		same(t, alone.server.GetLedger, b.server.GetLedger, new(assemblyv1.GetLedgerRequest))
		same(t, alone.server.ListQuality, b.server.ListQuality, new(assemblyv1.ListQualityRequest))
		same(t, alone.server.GetGraph, b.server.GetGraph, new(assemblyv1.GetGraphRequest))
		same(t, alone.server.GetGraph, b.server.GetGraph, &assemblyv1.GetGraphRequest{Window: durationpb.New(time.Hour)})
		same(t, alone.server.GetService, b.server.GetService, &assemblyv1.GetServiceRequest{Service: "cart"})
		same(t, alone.server.GetBottlenecks, b.server.GetBottlenecks, new(assemblyv1.GetBottlenecksRequest))
		same(t, alone.server.GetFlameGraph, b.server.GetFlameGraph, new(assemblyv1.GetFlameGraphRequest))
		var faults []string
		for req := (&assemblyv1.ListControlFaultsRequest{PageSize: 1}); ; {
			page, err := b.server.ListControlFaults(ctx, req)
			require.NoError(t, err)
			faults = append(faults, faultTexts(page)...)
			if req.PageToken = page.GetNextPageToken(); req.PageToken == "" {
				break
			}
		}
		want, err := alone.server.ListControlFaults(ctx, new(assemblyv1.ListControlFaultsRequest))
		require.NoError(t, err)
		require.NotEmpty(t, faults)
		require.ElementsMatch(t, faultTexts(want), faults)
	}
}

func TestControlFlowOfRemoteTrace(t *testing.T) {
	e := newEstate(t, 2)
	defer e.close()
	e.nodes[1].push(1, shop(1)...)
	told := func() assemblyv1.ControlState {
		f, err := e.nodes[0].flow(1)
		require.NoError(t, err)
		return f.GetState()
	}
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_CREATE, told())
	e.nodes[1].voter.down = true
	e.advance(3 * time.Second)
	require.Error(t, e.nodes[1].flusher.settle(context.Background()))
	e.nodes[1].live.Waiting()[0].state = control.StatePropagate // as during a failing commit
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_PROPAGATE, told())
	e.nodes[1].live.Waiting()[0].state = control.StateCreate
	e.nodes[1].voter.down = false
	e.wait(3 * time.Second)
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_TERMINATE, told())
}

// loadFields matches values that cannot be merged exactly across replicas.
var underWay = regexp.MustCompile(` *(utilisation|(mean|peak)_concurrency):\S+`)

// requireSameResponse compares the responses of two replicas.
func same[Q any, A fmt.Stringer](t *testing.T, one, other func(context.Context, Q) (A, error), q Q) {
	t.Helper()
	want, err := one(context.Background(), q)
	require.NoError(t, err)
	got, err := other(context.Background(), q)
	require.NoError(t, err)
	require.Equal(t, underWay.ReplaceAllString(want.String(), ""), underWay.ReplaceAllString(got.String(), ""))
}

// faultTexts formats the fields that do not depend on arrival order.
func faultTexts(page *assemblyv1.ListControlFaultsResponse) (all []string) {
	for _, f := range page.GetFaults() {
		all = append(all, fmt.Sprint(f.GetCause(), f.GetClient(), f.GetService(), f.GetOperation(), f.GetCount(), f.GetFirstTime(), f.GetLastTime(), len(f.GetTraceIds())))
	}
	return all
}
