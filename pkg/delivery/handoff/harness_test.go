package handoff_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const traces = handoffv1.Signal_SIGNAL_TRACES

// recorder is a Consumer that records its batches.
type recorder struct {
	hold     bool                      // the test calls Done
	validate func(handoff.Batch) error // optional
	gate     chan struct{}             // if set, each Push first receives from it

	mu   sync.Mutex // guards the fields below
	got  []handoff.Batch
	more chan struct{}
}

func newRecorder() *recorder { return &recorder{more: make(chan struct{})} }

func (r *recorder) Push(ctx context.Context, b handoff.Batch) error {
	if r.gate != nil {
		select {
		case <-r.gate:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if r.validate != nil {
		if err := r.validate(b); err != nil {
			return err
		}
	}

	b.Payload = bytes.Clone(b.Payload) // tests inspect it after Done
	r.mu.Lock()
	r.got = append(r.got, b)
	close(r.more)
	r.more = make(chan struct{})
	r.mu.Unlock()
	if !r.hold {
		b.Done()
	}
	return nil
}

// wait returns the recorded batches once there are at least n.
func (r *recorder) wait(t *testing.T, n int) []handoff.Batch {
	t.Helper()

	for {
		r.mu.Lock()
		got, more := r.got[:len(r.got):len(r.got)], r.more
		r.mu.Unlock()
		if len(got) >= n {
			return got
		}

		select {
		case <-more:
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}

// testServer is a restartable server and a client connection to it.
type testServer struct {
	mu        sync.Mutex // guards listener and server
	listener  *bufconn.Listener
	server    *grpc.Server
	service   *handoff.Server
	conn      *grpc.ClientConn
	intercept grpc.StreamServerInterceptor // may be nil
}

func newTestServer(t testing.TB, r handoff.Consumer) *testServer {
	t.Helper()

	w := &testServer{}
	w.start(t, r)

	conn, err := grpc.NewClient("passthrough:///wire", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.listener.DialContext(ctx)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second}))
	require.NoError(t, err)

	w.conn = conn
	t.Cleanup(func() { w.kill(); require.NoError(t, conn.Close()) })
	return w
}

func (srv *testServer) start(t testing.TB, r handoff.Consumer) {
	t.Helper()

	service, err := handoff.NewServer(r, traces, noop.Meter{})
	require.NoError(t, err)
	srv.serve(service)
}

func (srv *testServer) serve(service *handoff.Server) {
	srv.mu.Lock()
	defer srv.mu.Unlock()

	srv.listener, srv.server, srv.service = bufconn.Listen(1<<20), grpc.NewServer(), service
	if srv.intercept != nil {
		srv.server = grpc.NewServer(grpc.StreamInterceptor(srv.intercept))
	}
	handoffv1.RegisterHandoffServiceServer(srv.server, service)
	server, listener := srv.server, srv.listener
	go func() { _ = server.Serve(listener) }() // returns when killed
}

func (srv *testServer) kill() {
	srv.mu.Lock()
	server := srv.server
	srv.mu.Unlock()
	server.Stop()
}

// runClient runs a client until the test ends.
func runClient(t testing.TB, conn grpc.ClientConnInterface, batches int) *handoff.Client {
	t.Helper()

	c := handoff.NewClient(conn, handoff.ClientOptions{Signal: traces, MaxBatches: batches})
	background(t, c.Run)
	return c
}

// background calls run in a goroutine. stop, which also runs at cleanup, cancels it and waits.
func background(t testing.TB, run func(context.Context) error) (stop func()) {
	t.Helper()

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()

	stop = sync.OnceFunc(func() { cancel(); require.NoError(t, <-ended) })
	t.Cleanup(stop)
	return stop
}

// transports must all pass the conformance tests.
var transports = map[string]func(t *testing.T, r handoff.Consumer) handoff.Consumer{
	"direct": func(_ *testing.T, r handoff.Consumer) handoff.Consumer { return r },
	"stream": func(t *testing.T, r handoff.Consumer) handoff.Consumer {
		return runClient(t, newTestServer(t, r).conn, 4)
	},
}

func forEachTransport(t *testing.T, test func(t *testing.T, connect func(*testing.T, handoff.Consumer) handoff.Consumer)) {
	t.Helper()

	for name, connect := range transports {
		t.Run(name, func(t *testing.T) { test(t, connect) })
	}
}

// openWAL returns a WAL containing "record 1" to "record n".
func openWAL(t *testing.T, n int) *wal.Log {
	t.Helper()
	return openLog(t, n, func(i int) []byte { return fmt.Appendf(nil, "record %d", i) })
}

// openLog returns a WAL containing record(1) to record(n), each with weight 1.
func openLog(t *testing.T, n int, record func(int) []byte) *wal.Log {
	t.Helper()
	l, err := wal.Open(t.TempDir(), wal.Options{SegmentBytes: 1 << 16, Sync: wal.SyncNone})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })

	for i := range n {
		_, err := l.Append(context.Background(), 1, record(i+1))
		require.NoError(t, err)
	}
	return l
}

var errNotDecodable = errors.New("not decodable")

// source adapts a WAL and reports "record 3" as undecodable.
type source struct{ *wal.Log }

func (s source) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	r, err := s.Reader(after + 1).Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return handoff.Entry{}, handoff.ErrSourceClosed
	}

	e := handoff.Entry{Position: r.Position, Total: r.Total, Items: int(r.Weight), ReceiveTime: time.Unix(7, 0).UTC(), Payload: r.Data}
	e.Free = func() {
		for i := range r.Data {
			r.Data[i] = 0xff // detect use after free
		}
	}
	if string(r.Data) == "record 3" {
		e.Err = errNotDecodable
	}
	return e, err
}

// Read implements handoff.Source.
func (s source) Read(ctx context.Context, position uint64) ([]byte, error) {
	r, err := s.Reader(position).Next(ctx)
	return r.Data, err
}

// startDispatcher dispatches l to r and sends released positions to reached.
func startDispatcher(t *testing.T, l *wal.Log, r handoff.Consumer) (p *handoff.Dispatcher, reached chan uint64, stop func()) {
	t.Helper()

	reached = make(chan uint64, 10_000)
	p, err := handoff.NewDispatcher(handoff.DispatcherConfig{
		Sender: "a", Signal: traces, Source: source{l}, Consumer: r, MaxBatches: 8, DrainTimeout: time.Millisecond,
		OnDone: func(position uint64) { reached <- position },
	})
	require.NoError(t, err)
	return p, reached, background(t, p.Run)
}

func awaitPosition(t *testing.T, reached chan uint64, position uint64) {
	t.Helper()

	for {
		select {
		case p := <-reached:
			if p >= position {
				require.Equal(t, position, p)
				return
			}
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}
