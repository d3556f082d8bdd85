package ingestion

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestMain(m *testing.M) {
	// A Redis client closed during an outage keeps dialing for up to a second.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

const (
	typeProtobuf = "application/x-protobuf"
	typeJSON     = "application/json"
)

func smallConfig() Config {
	c := settings.Defaults[Config]()
	c.GRPC, c.HTTP = "127.0.0.1:0", "127.0.0.1:0"
	c.MaxBytes, c.InFlightBytes, c.WALBytes = 1<<16, 1<<20, 1<<18
	return c
}

func largeWALConfig() Config {
	c := smallConfig()
	c.WALBytes = 64 << 20
	return c
}

type testService struct {
	*Service
	*ingesttest.Client
	stop func()
}

func start(t testing.TB, cfg Config, dir string, to *ingesttest.Sink) *testService {
	return startWith(t, cfg, dir, to, noop.Meter{})
}

func startWith(t testing.TB, cfg Config, dir string, to *ingesttest.Sink, meter metric.Meter, change ...func(*Deps)) *testService {
	return startWithConsumer(t, cfg, dir, to, to, meter, change...)
}

// startWithConsumer sends traces to their own consumer and the other signals to the sink.
func startWithConsumer(t testing.TB, cfg Config, dir string, traces handoff.Consumer, to *ingesttest.Sink, meter metric.Meter, change ...func(*Deps)) *testService {
	deps := Deps{Log: slog.New(slog.DiscardHandler), Meter: meter, Now: time.Now, Rand: rand.Float64, Dir: dir, Traces: traces, Logs: to, Metrics: to, Dial: dial}
	for _, c := range change {
		c(&deps)
	}

	s, err := New(cfg, deps)
	require.NoError(t, err)

	s.buffers.OnFree = ingesttest.Poison
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()

	g, h := s.Addrs()
	client := ingesttest.NewClient(t, g, h, to)
	stop := sync.OnceFunc(func() {
		require.NoError(t, client.Close())
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return &testService{Service: s, Client: client, stop: stop}
}

func dial(address string) (grpc.ClientConnInterface, func() error, error) {
	conn, err := rpc.Dial("passthrough:///"+address, time.Minute)
	if err != nil {
		return nil, nil, err
	}
	return conn, conn.Close, nil
}
