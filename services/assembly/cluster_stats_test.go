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
	e := newCluster(t, 3)
	defer e.close()
	alone := e.standalone(t)
	defer alone.close()
	for i := range uint64(12) {
		spans := ShopTraceAt(i+1, int(i*i)*10)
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
		require.NoError(t, alone.flusher.Flush(context.Background()))
	}
	ctx := context.Background()
	for _, b := range e.nodes {
		requireSameResponse(t, alone.server.GetLedger, b.server.GetLedger, new(assemblyv1.GetLedgerRequest))
		requireSameResponse(t, alone.server.ListQuality, b.server.ListQuality, new(assemblyv1.ListQualityRequest))
		requireSameResponse(t, alone.server.GetGraph, b.server.GetGraph, new(assemblyv1.GetGraphRequest))
		requireSameResponse(t, alone.server.GetGraph, b.server.GetGraph, &assemblyv1.GetGraphRequest{Window: durationpb.New(time.Hour)})
		requireSameResponse(t, alone.server.GetService, b.server.GetService, &assemblyv1.GetServiceRequest{Service: "cart"})
		requireSameResponse(t, alone.server.GetBottlenecks, b.server.GetBottlenecks, new(assemblyv1.GetBottlenecksRequest))
		requireSameResponse(t, alone.server.GetFlameGraph, b.server.GetFlameGraph, new(assemblyv1.GetFlameGraphRequest))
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
	e := newCluster(t, 2)
	defer e.close()
	e.nodes[1].push(1, ShopTrace(1)...)
	told := func() assemblyv1.ControlState {
		f, err := e.nodes[0].controlFlow(1)
		require.NoError(t, err)
		return f.GetState()
	}
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_CREATE, told())
	e.nodes[1].sampler.down = true
	e.advance(3 * time.Second)
	require.Error(t, e.nodes[1].flusher.Flush(context.Background()))
	e.nodes[1].live.Waiting()[0].State = control.StatePropagate // as during a failing commit
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_PROPAGATE, told())
	e.nodes[1].live.Waiting()[0].State = control.StateCreate
	e.nodes[1].sampler.down = false
	e.wait(3 * time.Second)
	require.Equal(t, assemblyv1.ControlState_CONTROL_STATE_TERMINATE, told())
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

// tick advances the clock, flushing and publishing on the given replicas every second.
func (e *cluster) tick(seconds int, in ...*harness) {
	for range seconds {
		e.advance(time.Second)
		for _, b := range in {
			require.NoError(b.t, b.flusher.Flush(context.Background()))
			require.NoError(b.t, b.publisher.PublishSteps(context.Background()))
		}
	}
}

// publishedRates returns front's request rates by step end, in seconds, starting at from.
func (b *harness) publishedRates(from int) map[int]float64 {
	rates := make(map[int]float64)
	for _, p := range b.anomaly.points {
		if at := int(p.GetTime().AsTime().Sub(BaseTime()).Seconds()); at >= from && p.GetSeries().GetName() == "service.request.rate" && p.GetSeries().GetLabels()["service"] == "front" {
			rates[at] = p.GetValue()
		}
	}
	return rates
}

func TestOneReplicaPublishesMergedSteps(t *testing.T) {
	e := newCluster(t, 3)
	defer e.close()
	alone := e.standalone(t)
	defer alone.close()
	all := append([]*harness{alone}, e.nodes...)
	e.tick(10, all...)
	for i := range uint64(12) {
		spans := ShopTraceAt(i+1, 20_000+int(i*i))
		if i%4 == 0 {
			WithError(spans[0].ScopeSpans[0].Spans[0], "late")
		}
		alone.push(i+1, spans...)
		e.nodes[i%3].push(i+1, spans...)
	}
	e.tick(20, all...)
	want, got := alone.anomaly.at(BaseTime().Add(25*time.Second)), e.nodes[0].anomaly.at(BaseTime().Add(25*time.Second))
	require.InDelta(t, 12.0/5, want["service.request.rate front "].GetValue(), 1e-9)
	require.Len(t, got, len(want))
	for name, p := range want {
		require.Equal(t, p.String(), got[name].String())
	}
	require.Empty(t, e.nodes[1].anomaly.points)
	require.Empty(t, e.nodes[2].anomaly.points)
}

// Each of three replicas receives one request per second.
func TestReplicaFailureDoesNotLowerRates(t *testing.T) {
	e := newCluster(t, 3)
	defer e.close()
	trace, second := uint64(0), 10
	pass := func(seconds int, in ...*harness) {
		for range seconds {
			e.tick(1, in...)
			second++
			for _, b := range in {
				trace++
				b.push(trace, ShopTraceAt(trace, (second-1)*1000)...)
			}
		}
	}
	first, next, third := e.nodes[0], e.nodes[1], e.nodes[2]
	pass(60, e.nodes...)
	for _, rate := range first.publishedRates(25) {
		require.InDelta(t, 3, rate, 1e-9)
	}

	third.close()
	e.start(third)
	began := second
	pass(30, e.nodes...)
	for at, rate := range first.publishedRates(25) {
		require.InDelta(t, 3, rate, 1e-9, "the step that ends at %d s", at)
	}
	require.Contains(t, first.publishedRates(began), began+10)

	e.conns[first.node].set(true, false)
	gone := second
	pass(120, next, third)
	require.NotEmpty(t, next.publishedRates(0), "the next replica takes over")
	for at := range next.publishedRates(0) {
		require.Greater(t, at, gone+40, "publishing pauses until traffic is rebalanced")
	}
	require.Empty(t, third.anomaly.points)
}
