package receiver

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// memServer is a gRPC receiver on an in-memory listener, for use with synctest.
type memServer struct {
	*Receiver
	t        *testing.T
	listener *bufconn.Listener
	server   *grpcServer
	stop     func()
}

func serveInMemory(t *testing.T, cfg Config, options ...func(*Deps)) *memServer {
	s := &memServer{Receiver: newReceiver(t, cfg, options...), t: t, listener: bufconn.Listen(1 << 16)}
	s.server = newGRPCServer(s.Receiver)
	ctx, cancel := context.WithCancel(t.Context())
	var group errgroup.Group
	group.Go(func() error { return s.server.serve(ctx, s.listener) })

	s.stop = func() {
		cancel()
		require.NoError(t, group.Wait())
	}
	t.Cleanup(s.stop)
	return s
}

func (s *memServer) dial() *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///memory", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.listener.DialContext(ctx) }))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { require.NoError(s.t, conn.Close()) })
	return conn
}

func (s *memServer) export(conn *grpc.ClientConn) error {
	_, err := (&ingesttest.Client{Conn: conn}).Export(s.t, ingesttest.Request(s.t, ingesttest.Span(1)))
	return err
}

// reserved returns the reserved memory once the server is idle.
func (s *memServer) reserved() int64 {
	synctest.Wait()
	return s.deps.Admission.InFlightBytes()
}

// begin starts an export on a new connection and declares a message of the given size. It returns
// the request body and a channel with the response's headers and trailers, closed on failure.
func (s *memServer) begin(size int, headers ...string) (*io.PipeWriter, <-chan http.Header) {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Transport{Protocols: &protocols, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.listener.DialContext(ctx)
	}}
	src, body := io.Pipe()
	s.t.Cleanup(func() { _ = body.Close() })
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://memory"+ingesttest.TraceExport, src)
	require.NoError(s.t, err)
	req.Header.Set("Content-Type", "application/grpc")

	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	result := make(chan http.Header, 1)
	go func() {
		defer close(result)
		if resp, err := client.RoundTrip(req); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			maps.Copy(resp.Header, resp.Trailer)
			result <- resp.Header
		}
	}()

	_, _ = body.Write(binary.BigEndian.AppendUint32([]byte{0}, uint32(size))) // fails if already rejected
	synctest.Wait()
	return body, result
}

func requireRetryable(t *testing.T, h http.Header, message string) {
	t.Helper()

	encoded, err := base64.RawStdEncoding.DecodeString(h.Get("Grpc-Status-Details-Bin"))
	require.NoError(t, err)
	var st rpcstatus.Status
	require.NoError(t, proto.Unmarshal(encoded, &st))
	require.EqualValues(t, codes.Unavailable, st.GetCode())
	require.Contains(t, st.GetMessage(), message)
	require.IsType(t, &errdetails.RetryInfo{}, status.FromProto(&st).Details()[0])
}

func TestStalledConnectionsDoNotBlockOtherTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, smallConfig())
		var results []<-chan http.Header
		for range 64 { // four times the memory limit
			body, result := s.begin(s.cfg.MaxBytes, s.cfg.TenantHeader, "stalled")
			_, _ = body.Write(make([]byte, s.cfg.MaxBytes/2))
			results = append(results, result)
			require.LessOrEqual(t, s.reserved(), inFlightBytes)
		}
		require.Greater(t, s.reserved(), inFlightBytes/2)

		require.NoError(t, s.export(s.dial()))
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/traces", bytes.NewReader(ingesttest.Request(t, ingesttest.Span(1))))
		req.Header.Set("Content-Type", typeProtobuf)

		resp := httptest.NewRecorder()
		s.ServeHTTP(resp, req)
		require.Equal(t, http.StatusOK, resp.Code)

		requireRetryable(t, <-results[0], "timed out")

		for _, result := range results[1:] {
			requireRetryable(t, <-result, "")
		}
		require.Zero(t, s.reserved())
	})
}

func TestSlowMessageTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, Config{MaxBytes: 32 * readChunkBytes})
		body, result := s.begin(s.cfg.MaxBytes)
		for started := time.Now(); time.Since(started) < requestTimeout; time.Sleep(stallTimeout - time.Second) {
			require.Positive(t, s.reserved())

			_, err := body.Write(make([]byte, readChunkBytes))
			require.NoError(t, err)
		}
		require.Zero(t, s.reserved())
		requireRetryable(t, <-result, "timed out")
	})
}

func TestIncompleteMessageIsCountedAndReleased(t *testing.T) {
	for reason, c := range map[string]struct {
		timeout string
		end     func(*io.PipeWriter)
	}{
		"malformed": {"1H", func(w *io.PipeWriter) { _ = w.Close() }},
		"canceled":  {"1H", func(w *io.PipeWriter) { _ = w.CloseWithError(context.Canceled) }},
		"deadline":  {"1S", func(*io.PipeWriter) { time.Sleep(time.Second) }},
		"overload":  {"1H", func(*io.PipeWriter) { time.Sleep(stallTimeout) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := serveInMemory(t, smallConfig())
			body, _ := s.begin(100, "Grpc-Timeout", c.timeout)
			require.EqualValues(t, callOverheadBytes+100, s.reserved())
			c.end(body)
			require.Zero(t, s.reserved(), reason)
			require.Equal(t, map[string]uint64{reason: 1}, s.signals[otlp.SignalTraces].counts.total.rejected)
		})
	}
}

func TestMemoryIsReservedAsMessageArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, Config{MaxBytes: 8 << 20}, func(d *Deps) { d.Admission = newController(t, 16<<20, rand.Float64) })
		body, result := s.begin(5 << 20)
		for _, want := range []int{1 << 20, 2 << 20, 4 << 20} {
			require.EqualValues(t, callOverheadBytes+want, s.reserved())

			_, err := body.Write(make([]byte, 1<<20))
			require.NoError(t, err)
		}
		defer ingesttest.ExhaustMemory(t, s.deps.Admission)()

		_, _ = body.Write(make([]byte, 1<<20))
		requireRetryable(t, <-result, "in-flight bytes")
	})
}

func TestFragmentedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, smallConfig())
		q := s.deps.Queues[otlp.SignalTraces]
		reader := q.PrimaryReader(q.WAL())
		message := ingesttest.Request(t, ingesttest.Span(1), ingesttest.Span(2))
		body, result := s.begin(len(message))

		for fragment := range slices.Chunk(message, 7) {
			_, err := body.Write(fragment)
			require.NoError(t, err)
		}
		require.NoError(t, body.Close())
		require.Equal(t, "0", (<-result).Get("Grpc-Status"))
		entry, err := reader.Next(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, message, entry.Payload)
	})
}

func TestPendingExportsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		s := serveInMemory(t, smallConfig(), func(d *Deps) {
			d.Admission = newController(t, 64<<20, func() float64 { <-resume; return 0 }) // blocks admission
		})
		conn := s.dial()
		var group errgroup.Group

		for range maxPendingExports {
			group.Go(func() error { return s.export(conn) })
		}
		synctest.Wait()

		_, result := s.begin(100)
		requireRetryable(t, <-result, "too many concurrent calls")
		close(resume)
		require.NoError(t, group.Wait())

		_, result = s.begin(100, "Grpc-Encoding", "unknown")
		<-result
		require.Zero(t, s.reserved())
		require.Empty(t, s.server.exportSlots, "slots are freed even if no handler runs")
	})
}

func TestShutdownDrainsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, smallConfig())
		watch, err := healthv1.NewHealthClient(s.dial()).Watch(t.Context(), &healthv1.HealthCheckRequest{})
		require.NoError(t, err)
		_, err = watch.Recv()
		require.NoError(t, err)

		finishing, result := s.begin(0)
		s.begin(100) // never finishes
		go s.stop()

		update, err := watch.Recv()
		require.NoError(t, err)
		require.Equal(t, healthv1.HealthCheckResponse_NOT_SERVING, update.GetStatus())
		require.NoError(t, finishing.Close())
		require.Equal(t, "0", (<-result).Get("Grpc-Status"))
		time.Sleep(drainTimeout)
		require.Zero(t, s.reserved())
	})
}

func TestUnusedConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveInMemory(t, smallConfig())
		silent, err := s.listener.Dial()
		require.NoError(t, err)
		_, err = io.ReadAll(silent)
		require.NoError(t, err, "closed after the handshake timeout")

		idle := s.dial()
		require.NoError(t, s.export(idle))
		ctx, cancel := context.WithTimeout(t.Context(), 11*time.Minute)
		defer cancel()
		require.True(t, idle.WaitForStateChange(ctx, idle.GetState()))
	})
}

func TestWriteTimeoutClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		_, err := timeoutConn{server}.Write([]byte{1})
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		_, err = client.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
	})
}
