package assembly

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestReplicasThatShareSpanIDAreDistinct(t *testing.T) {
	onResource := func(r *tracev1.ResourceSpans, attr *commonv1.KeyValue) {
		r.Resource.Attributes = append(r.Resource.Attributes, attr)
	}
	onSpans := func(r *tracev1.ResourceSpans, attr *commonv1.KeyValue) {
		for _, s := range r.ScopeSpans[0].Spans {
			WithAttrs(s, attr)
		}
	}
	for key, set := range map[string]func(*tracev1.ResourceSpans, *commonv1.KeyValue){
		"service.instance.id": onResource, "host.name": onResource, "network.local.address": onSpans, "network.local.port": onSpans,
	} {
		replica := func(n int) *tracev1.ResourceSpans {
			r := ServiceSpans("stock",
				NewSpan(1, 1, 0, "get", tracev1.Span_SPAN_KIND_SERVER, 20*n, 20*n+10), NewSpan(1, uint64(n), 1, "work", 0, 20*n, 20*n+5))
			set(r, StringAttr(key, fmt.Sprint(n)))
			return r
		}
		for state, delay := range map[string]time.Duration{"live": 0, "stored": 3 * time.Second} {
			t.Run(key+"/"+state, func(t *testing.T) {
				h := newHarness(t)
				defer h.close()
				h.push(1, ServiceSpans("web", NewSpan(1, 1, 0, "get", tracev1.Span_SPAN_KIND_CLIENT, 0, 100)), replica(2))
				h.wait(delay)
				h.push(2, replica(3), replica(2))
				h.wait(3 * time.Second)
				got, err := h.trace(1)
				require.NoError(t, err)
				require.Len(t, got.GetSpanNotes(), 5)
				require.EqualValues(t, 2, h.checkLedger().GetDuplicates())

				for _, digit := range []string{"2", "3"} {
					child := noteOf(t, got, digit)
					require.Equal(t, child.GetEventTime().AsTime(), got.GetSpanNotes()[child.GetParent()].GetEventTime().AsTime())
				}
			})
		}
	}
}

func TestErrorTextComesFromNestedMiddleware(t *testing.T) {
	const depth = 30
	spans := []*tracev1.Span{WithError(NewSpan(1, 1, 0, "GET /", tracev1.Span_SPAN_KIND_SERVER, 0, 100), "")}
	for parent := uint64(1); parent <= depth; parent++ {
		spans = append(spans, NewSpan(1, parent+1, parent, "middleware - patched", tracev1.Span_SPAN_KIND_INTERNAL, 0, 100))
	}

	spans[depth].Events = []*tracev1.Span_Event{{Name: "exception", Attributes: []*commonv1.KeyValue{StringAttr("exception.message", "no such user")}}}
	notFound := WithAttrs(NewSpan(1, 99, depth, "GET", tracev1.Span_SPAN_KIND_CLIENT, 1, 9), StringAttr("http.response.status_code", "404"))
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("web", append(spans, WithError(notFound, ""))...))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, "web: no such user", got.GetSummary().GetError())
	require.Empty(t, got.GetAnomalies(), "repeated middleware is not a loop")
}

func TestCriticalPathLabelsTransit(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("web", NewSpan(1, 1, 0, "GET", tracev1.Span_SPAN_KIND_CLIENT, 0, 100)),
		ServiceSpans("stock", NewSpan(1, 2, 1, "GET /", tracev1.Span_SPAN_KIND_SERVER, 80, 95)))
	h.wait(3 * time.Second)
	shares := h.criticalPath(1).GetShares()
	require.Equal(t, "stock", shares[0].GetTransitTo())
	require.Equal(t, 85*time.Millisecond, shares[0].GetDuration().AsDuration())
	require.Empty(t, shares[1].GetTransitTo())
}
