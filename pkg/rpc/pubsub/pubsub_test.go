package pubsub_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/rpc/pubsub"
	"github.com/triflow/triflow/pkg/tenant"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func next(t *testing.T, w <-chan pubsub.Change) pubsub.Change {
	t.Helper()

	select {
	case c := <-w:
		return c
	case <-time.After(20 * time.Second):
		t.Fatal("timed out waiting for a change")
		return pubsub.Change{}
	}
}

func TestAllWatchersAreNotified(t *testing.T) {
	var bus pubsub.Bus
	ctx, cancel := context.WithCancel(context.Background())
	a, b := bus.Watch(ctx), bus.Watch(ctx)
	bus.Publish(ctx, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "1"})
	require.Equal(t, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "1"}, next(t, a))
	require.Equal(t, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "1"}, next(t, b))
	cancel()

	_, open := <-a
	require.False(t, open)
}

func TestWatcherSeesOnlyItsTenant(t *testing.T) {
	var bus pubsub.Bus
	w := bus.Watch(tenant.NewContext(t.Context(), "acme"))
	for range 100 { // would overflow the buffer
		bus.Publish(t.Context(), pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "1"})
	}
	bus.Publish(t.Context(), pubsub.Change{Tenant: "acme", Kind: "incident", ID: "2"})
	require.Equal(t, "2", next(t, w).ID)
}

func TestSlowWatcherGetsResync(t *testing.T) {
	var bus pubsub.Bus
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	w := bus.Watch(ctx)
	for i := range 100 {
		bus.Publish(ctx, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: fmt.Sprint(i)})
	}
	require.Equal(t, pubsub.Change{}, next(t, w), "expected the zero Change after an overflow")
	require.Equal(t, "65", next(t, w).ID)
}

// startRedis starts a server and returns a function that stops it.
func startRedis(t *testing.T, port string) func() {
	t.Helper()
	path := testenv.Program(t, "redis-server")
	cmd := exec.Command(path, "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", t.TempDir())
	require.NoError(t, cmd.Start())
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
}

func TestIntegrationRedisDeliversAndResyncs(t *testing.T) {
	ports, err := loopback.Ports(1)
	require.NoError(t, err)

	port := ports[0]
	address := net.JoinHostPort("127.0.0.1", port)
	stop := startRedis(t, port)

	ctx, cancel := context.WithCancel(context.Background())
	var buses [2]*pubsub.Redis
	var watches [2]<-chan pubsub.Change
	ended := make(chan error, 2)
	for i := range buses {
		rdb := redis.NewClient(&redis.Options{Addr: address, DialTimeout: time.Second})
		defer rdb.Close()

		buses[i] = pubsub.NewRedis(rdb, slog.New(slog.DiscardHandler))
		watches[i] = buses[i].Watch(ctx)
		go func() { ended <- buses[i].Run(ctx) }()
	}

	for _, w := range watches {
		require.Equal(t, pubsub.Change{}, next(t, w), "expected the zero Change after connecting")
	}
	buses[0].Publish(ctx, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "1"})

	for _, w := range watches {
		require.Equal(t, "1", next(t, w).ID)
	}

	stop()
	buses[0].Publish(ctx, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "2"})
	require.Equal(t, "2", next(t, watches[0]).ID, "local watchers are still notified")

	stop = startRedis(t, port)
	for _, w := range watches {
		require.Equal(t, pubsub.Change{}, next(t, w))
	}
	buses[1].Publish(ctx, pubsub.Change{Tenant: tenant.Default, Kind: "incident", ID: "3"})

	for _, w := range watches {
		require.Equal(t, "3", next(t, w).ID)
	}
	cancel()

	for range buses {
		require.NoError(t, <-ended)
	}
	stop()
}
