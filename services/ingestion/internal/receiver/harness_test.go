package receiver

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const inFlightBytes int64 = 1 << 20

func smallConfig() Config { return Config{MaxBytes: 1 << 16, TenantHeader: "x-scope-orgid"} }

func newController(t testing.TB, limit int64, random func() float64) *admission.Controller {
	ctrl, err := admission.New(admission.Settings{Bytes: limit, Reserve: 0.1, Threshold: 0.8, Tenants: 1000, Burst: time.Second, Random: random})
	require.NoError(t, err)
	return ctrl
}

// newReceiver returns a receiver with real queues.
func newReceiver(t testing.TB, cfg Config, options ...func(*Deps)) *Receiver {
	deps := Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now,
		Admission: newController(t, inFlightBytes, rand.Float64),
		Buffers:   &buffer.Pool{OnFree: ingesttest.Poison},
		Senders:   senderstats.NewTracker(senderstats.DefaultLimits()),
		Faults:    fault.NewRegistry(100, nil),
		OnAccept:  func(string, *otlp.Request, *buffer.Buffer) {},
	}
	for i := range deps.Queues {
		q, err := queue.Open(t.TempDir(), wal.Options{SegmentBytes: 4 << 20, MaxBytes: 64 << 20, Log: deps.Log}, 1000, 32<<20, deps.Buffers)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, q.Close()) })

		deps.Queues[i] = q
	}

	for _, option := range options {
		option(&deps)
	}

	rcv, err := New(cfg, deps)
	require.NoError(t, err)
	return rcv
}

type testReceiver struct {
	*Receiver
	*ingesttest.Client
	grpcAddr, httpAddr net.Addr
}

// start serves a receiver on loopback ports and dispatches its queues to sink.
func start(t testing.TB, cfg Config, sink *ingesttest.Sink, options ...func(*Deps)) *testReceiver {
	rcv := newReceiver(t, cfg, options...)
	ctx := t.Context()
	var group errgroup.Group
	for i, q := range rcv.deps.Queues {
		dispatcher, err := handoff.NewDispatcher(handoff.DispatcherConfig{
			Sender: "test", Signal: queue.ProtoSignal(otlp.Signal(i)), Source: q.PrimaryReader(q.WAL()), Consumer: sink, Logger: rcv.deps.Log,
		})
		require.NoError(t, err)
		group.Go(func() error { return dispatcher.Run(ctx) })
	}

	g, err := rcv.deps.Auth.Listen("127.0.0.1:0")
	require.NoError(t, err)
	h, err := rcv.deps.Auth.Listen("127.0.0.1:0")
	require.NoError(t, err)
	group.Go(func() error { return rcv.Serve(ctx, g, h) })

	client := ingesttest.NewClient(t, g.Addr(), h.Addr(), sink)
	t.Cleanup(func() { require.NoError(t, errors.Join(client.Close(), group.Wait())) })
	return &testReceiver{rcv, client, g.Addr(), h.Addr()}
}

func (r *testReceiver) rejected(signal otlp.Signal) []*ingestionv1.RejectedCount {
	_, rejected := r.Counts(signal).Total()
	return rejected
}
