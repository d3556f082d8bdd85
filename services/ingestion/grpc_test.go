package ingestion

import (
	"context"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func TestConcurrentDecompressionStaysWithinMemoryLimit(t *testing.T) {
	to := newSink()
	close(to.Open)
	r := start(t, smallConfig(), t.TempDir(), to)
	bomb := make([]byte, 16*r.cfg.MaxBytes)
	peak := make(chan int64)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		var highest int64
		for ctx.Err() == nil {
			highest = max(highest, r.admission.InFlightBytes())
		}
		peak <- highest
	}()
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			var out []byte
			err := r.Conn.Invoke(ctx, traceExport, bomb, &out, grpc.UseCompressor(gzip.Name), grpc.ForceCodecV2(raw{}))
			switch code := status.Code(err); code {
			case codes.ResourceExhausted, codes.Unavailable:
			default:
				t.Errorf("got %s, want ResourceExhausted or Unavailable", code)
			}
		})
	}
	wg.Wait()
	cancel()
	require.LessOrEqual(t, <-peak, r.cfg.InFlightBytes)
	require.Zero(t, r.admission.InFlightBytes())
	r.RequireServing(t)
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	r := startWith(t, smallConfig(), t.TempDir(), newSink(), noop.Meter{}, func(d *Deps) { d.Rand = func() float64 { panic("injected") } })
	resp, body := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", nil)
	require.Equal(t, http.StatusInternalServerError, resp.StatusCode)
	var st rpcstatus.Status
	require.NoError(t, proto.Unmarshal([]byte(body), &st))
	require.EqualValues(t, codes.Internal, st.GetCode())
	require.Contains(t, st.GetMessage(), "internal error")

	_, err := r.Export(t, []byte{})
	require.Equal(t, codes.Internal, status.Code(err))
	require.EqualExportedValues(t, []*ingestionv1.RefusedCount{{Reason: "internal", Items: 2}}, traceLedger(t, r.Service).GetRefused())
}
