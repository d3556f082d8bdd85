package assembly

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/query"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func (h *harness) sample(limit int32) *evidencev1.SampleTracesResponse {
	start := BaseTime().UnixMilli()
	out, err := h.Service.server.SampleTraces(context.Background(), &evidencev1.SampleTracesRequest{Range: &evidencev1.Range{Start: start - 1, End: start + 10_000}, Limit: limit})
	require.NoError(h.t, err)
	return out
}

func TestSampledTraceHasCriticalTimePeersAndErrors(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1,
		ServiceSpans("cart", WithError(dbCall(NewSpan(1, 3, 2, "SELECT", KindClient, 20, 50), "db"), "deadlock"), NewSpan(1, 2, 1, "get", KindServer, 10, 60)),
		ServiceSpans("front", httpCall(NewSpan(1, 1, 0, "GET", KindClient, 0, 100), "lb:8080", "503")))
	h.wait(time.Minute)
	var got []string
	for _, s := range h.sample(8).GetTraces()[0].GetSpans() {
		got = append(got, fmt.Sprint([]any{s.GetParent(), s.GetEntity(), time.Duration(s.GetOffset()), time.Duration(s.GetCritical()), cmp.Or(s.GetCallee(), s.GetAddress()), s.GetError()}))
	}
	require.Equal(t, []string{"[-1 front 0s 50ms cart HTTP 503]", "[0 cart 10ms 20ms  ]", "[1 cart 20ms 30ms postgresql@db deadlock]"}, got)
}

func TestSampleRepresentsRareTracesAndTotal(t *testing.T) {
	const total = 800 // more than the candidates of a sample
	h := newHarness(t)
	defer h.close()

	spans := ServiceSpans("front", WithError(NewSpan(1, 1, 0, "common", KindServer, 0, 1), "failed"), NewSpan(2, 1, 0, "rare", KindServer, 7000, 7001))
	for i := 3; i <= total; i++ {
		spans.ScopeSpans[0].Spans = append(spans.ScopeSpans[0].Spans, NewSpan(uint64(i), 1, 0, "common", KindServer, 10*i, 10*i+1))
	}
	h.push(1, spans)
	h.wait(time.Minute)
	sample, weights := h.sample(8), map[string]float64{}
	for _, trace := range sample.GetTraces() {
		weights[trace.GetSpans()[0].GetName()+":"+trace.GetSpans()[0].GetError()] += trace.GetWeight()
	}
	require.Len(t, sample.GetTraces(), 8)
	require.Equal(t, weights["rare:"], weights["common:failed"])
	require.InEpsilon(t, total, weights["common:"]/weights["rare:"], 0.02)
}

func TestSampledTraceHasCodeOfRejectedCall(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", WithError(httpCall(NewSpan(1, 1, 0, "GET", KindClient, 0, 100), "lb:8080", "403"), "")))
	h.wait(time.Minute)
	span := h.sample(8).GetTraces()[0].GetSpans()[0]
	require.False(t, span.GetFailed())
	require.Equal(t, "HTTP 403", span.GetError())
	require.True(t, span.GetDenied())
}

// pushMostlyUnwanted pushes a trace that is stored, and dropped ones.
func pushMostlyUnwanted(h *harness, dropped int) {
	h.push(1, ServiceSpans("front", WithError(NewSpan(1, 1, 0, "get", KindServer, 0, 1), "failed")))

	for i := 2; i <= dropped+1; i++ {
		h.push(uint64(i), unwanted(ServiceSpans("front", NewSpan(uint64(i), 1, 0, "get", KindServer, 10*i, 10*i+1)))...)
	}
}

func TestSampleHasTracesThatSamplingDropped(t *testing.T) {
	const dropped = 200

	h := newHarness(t)
	defer h.close()

	pushMostlyUnwanted(h, dropped)
	h.wait(time.Minute)

	sample := h.sample(8).GetTraces()
	require.Len(t, sample, 8)

	weights := map[bool]float64{}
	for _, trace := range sample {
		require.Equal(t, trace.GetDropped(), !trace.GetSpans()[0].GetFailed())
		weights[trace.GetDropped()] += trace.GetWeight()
	}

	require.InDelta(t, 1, weights[false], 1e-6)
	require.InDelta(t, dropped, weights[true], 1e-6)

	_, err := query.New(h.local, h.peers).DeleteTenant(t.Context())
	require.NoError(t, err)
	require.Empty(t, h.sample(8).GetTraces())
}

func TestSampleHasDroppedTracesOfOtherReplicas(t *testing.T) {
	cl := newCluster(t, 2)
	defer cl.close()

	pushMostlyUnwanted(cl.nodes[0], 3)
	cl.wait(time.Minute)

	require.Len(t, cl.nodes[1].sample(8).GetTraces(), 4)
}
