package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/membudget"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestReadsOfLiveAndStoredTracesReserveMemory(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	var spans []*tracev1.Span
	for parent := range uint64(100) {
		spans = append(spans, NewSpan(1, parent+1, parent, "call", KindServer, 0, 10))
	}
	h.push(1, ServiceSpans("cart", spans...))

	memory := membudget.New(0)
	traceID := TraceID(1).String()

	for _, phase := range []string{"live", "stored"} {
		err := memory.RunQuery(t.Context(), func(ctx context.Context) error {
			_, err := h.server.GetCriticalPath(ctx, &assemblyv1.GetCriticalPathRequest{TraceId: traceID})
			require.NoError(t, err)

			oneTraceBytes := memory.QueryBytes()
			require.Positive(t, oneTraceBytes, phase)

			_, err = h.server.CompareTwoTraces(ctx, &assemblyv1.CompareTwoTracesRequest{TraceId: traceID, OtherTraceId: traceID})
			require.Equal(t, 2*oneTraceBytes, memory.QueryBytes(), phase)

			return err
		})
		require.NoError(t, err)

		var trace *assemblyv1.GetTraceResponse

		ctx, sent := memory.WithResponse(t.Context(), func() {})
		err = memory.RunQuery(ctx, func(ctx context.Context) (err error) {
			trace, err = h.server.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: traceID})
			return err
		})
		require.NoError(t, err)
		require.Equal(t, phase == "live", trace.GetSummary().GetPhase() == assemblyv1.TracePhase_TRACE_PHASE_OPEN)
		require.Greater(t, int(memory.QueryBytes()), len(protojson.Format(trace)), "the response is not yet sent")

		sent()
		h.wait(time.Minute)
	}
}
