package ingestion

import (
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/unary"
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

// begun sends the first half of a message as a tenant, and gives what it is answered, once it is.
func (w *wire) begun(t *testing.T, ctx context.Context, tenant string, length int) <-chan http.Header {
	out, in := io.Pipe()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL+traceExport, out)
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("X-Scope-OrgID", tenant)
	answer := make(chan http.Header, 1)
	go func() {
		defer close(answer)
		resp, err := w.Do(req)
		if err != nil {
			return // the test ends it
		}
		_ = resp.Body.Close()
		answer <- resp.Header
	}()
	_, _ = in.Write(binary.BigEndian.AppendUint32([]byte{0}, uint32(length))) // it may be refused by now
	_, _ = in.Write(make([]byte, length/2))
	return answer
}

func TestCallsThatStopSendingHoldUpNeitherHTTPNorOtherTenants(t *testing.T) {
	to := newSink()
	close(to.Open)
	r := start(t, smallConfig(), t.TempDir(), to)
	w := newWire(t, r)
	ctx, cancel := context.WithCancel(t.Context())
	var calls []<-chan http.Header
	refused := 0
	for range 2 * r.cfg.InFlightBytes / int64(r.cfg.MaxBytes) { // twice what there is room for
		calls = append(calls, w.begun(t, ctx, "stalled", r.cfg.MaxBytes))
	}
	require.Eventually(t, func() bool { return r.admission.InFlightBytes() > r.cfg.InFlightBytes/2 }, 10*time.Second, time.Millisecond)
	resp, body := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", request(t, span(1)))
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
	<-to.Got
	var out []byte
	quiet := metadata.AppendToOutgoingContext(t.Context(), r.cfg.TenantHeader, "quiet")
	require.NoError(t, r.Conn.Invoke(quiet, traceExport, request(t, span(1)), &out, grpc.ForceCodecV2(raw{})))
	<-to.Got
	cancel()
	for _, c := range calls {
		if h, answered := <-c; answered {
			require.Equal(t, "14", h.Get("Grpc-Status"), "there was no room for it: it is to come again")
			refused++
		}
	}
	require.Positive(t, refused)
	require.Eventually(t, func() bool { return r.admission.InFlightBytes() == 0 }, 10*time.Second, time.Millisecond)
	r.RequireServing(t)
}

func TestAMessageThatDidNotComeWholeIsCountedAndGivesItsMemoryBack(t *testing.T) {
	r := start(t, smallConfig(), t.TempDir(), newSink())
	for _, c := range []struct {
		code codes.Code
		word string
	}{
		{codes.Internal, "malformed"},
		{codes.ResourceExhausted, "too_large"},
		{codes.Canceled, "canceled"},
		{codes.DeadlineExceeded, "deadline"},
		{codes.Unavailable, "overload"},
	} {
		call, err := newCall(r.Service, 0, &unary.Head{Peer: "10.0.0.1:4000"})
		require.NoError(t, err)
		room, err := call.Room(100)
		require.NoError(t, err)
		require.Len(t, room, 100)
		require.EqualValues(t, 100, r.admission.InFlightBytes())
		call.Abort(status.Error(c.code, "it did not come"))
		require.Zero(t, r.admission.InFlightBytes())
		require.EqualValues(t, 1, r.streams[0].rejected.items[c.word], c.word)
	}
}

func TestTheMemoryOfAMessageIsCountedAsItGrows(t *testing.T) {
	cfg := smallConfig()
	cfg.MaxBytes, cfg.InFlightBytes, cfg.SegmentBytes, cfg.WALBytes = 8<<20, 16<<20, 9<<20, 18<<20
	r := start(t, cfg, t.TempDir(), newSink())
	call, err := newCall(r.Service, 0, &unary.Head{})
	require.NoError(t, err)
	var got []int
	for left := 5 << 20; left > 0; {
		room, err := call.Room(left)
		require.NoError(t, err)
		got = append(got, len(room))
		left -= len(room)
		require.EqualValues(t, 5<<20-left, r.admission.InFlightBytes())
	}
	require.Equal(t, []int{1 << 20, 1 << 20, 2 << 20, 1 << 20}, got)

	release := r.crowd(t)
	defer release()
	_, err = call.Room(1 << 20)
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.IsType(t, &errdetails.RetryInfo{}, status.Convert(err).Details()[0])
}
