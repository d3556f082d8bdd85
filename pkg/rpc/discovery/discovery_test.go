package discovery_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/serviceconfig"

	"github.com/triflow/triflow/pkg/rpc/discovery"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type testService struct {
	address string
	port    int
}

func startService(t *testing.T) testService {
	t.Helper()

	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	s := testService{address: l.Addr().String(), port: l.Addr().(*net.TCPAddr).Port}
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())

	ended := make(chan error)
	go func() { ended <- server.Serve(l) }()
	t.Cleanup(func() { server.Stop(); require.NoError(t, <-ended) })
	return s
}

func (s testService) registration() discovery.Registration {
	return discovery.Registration{
		ID: "shop@" + s.address, Name: "shop", Address: "127.0.0.1", Port: s.port, Meta: map[string]string{"version": "1"},
	}
}

// register registers s and reports once that it is ready.
func (s testService) register(t *testing.T, client *api.Client) (deregister func(context.Context) error) {
	t.Helper()

	deregister, err := discovery.Register(t.Context(), client, s.registration())
	require.NoError(t, err)
	require.NoError(t, discovery.ReportHealth(t.Context(), client, s.registration().ID, nil))

	return deregister
}

// keepRegistered runs KeepRegistered until stop is called or the test ends.
func (s testService) keepRegistered(t *testing.T, client *api.Client, ready func() error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)

	go func() {
		ended <- discovery.KeepRegistered(ctx, client, s.registration(), ready, slog.New(slog.DiscardHandler))
	}()

	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)

	return stop
}

// recordingConn is a resolver.ClientConn that records updates.
type recordingConn struct {
	states chan []string
	errors chan error
}

func (c *recordingConn) UpdateState(s resolver.State) error {
	set := make([]string, 0)
	for _, a := range s.Addresses {
		set = append(set, a.Addr)
	}
	c.states <- set
	return nil
}

func (c *recordingConn) ReportError(err error)                                { c.errors <- err }
func (c *recordingConn) NewAddress([]resolver.Address)                        {}
func (c *recordingConn) ParseServiceConfig(string) *serviceconfig.ParseResult { return nil }
func target(t *testing.T, raw string) resolver.Target {
	t.Helper()

	u, err := url.Parse(raw)
	require.NoError(t, err)
	return resolver.Target{URL: *u}
}

func watch(t *testing.T, client *api.Client) *recordingConn {
	t.Helper()

	l := &recordingConn{states: make(chan []string, 100), errors: make(chan error, 100)}
	r, err := discovery.NewConsulBuilder(client, nil).Build(target(t, "consul:///shop"), l, resolver.BuildOptions{})
	require.NoError(t, err)
	t.Cleanup(r.Close)
	r.ResolveNow(resolver.ResolveNowOptions{})
	return l
}

// await waits until exactly these instances are resolved.
func (c *recordingConn) await(t *testing.T, services ...testService) {
	t.Helper()

	want := make([]string, 0)
	for _, s := range services {
		want = append(want, s.address)
	}
	slices.Sort(want)

	for {
		select {
		case got := <-c.states:
			if slices.Equal(got, want) {
				return
			}
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}

func TestWatchHealthyInstances(t *testing.T) {
	_, client := startFake(t)
	testWatchHealthyInstances(t, client)
}

func TestIntegrationWatchHealthyInstances(t *testing.T) { testWatchHealthyInstances(t, startConsul(t)) }

func testWatchHealthyInstances(t *testing.T, client *api.Client) {
	first, second := startService(t), startService(t)
	l := watch(t, client)
	l.await(t)

	var isFirstFailing atomic.Bool

	first.keepRegistered(t, client, func() error {
		if isFirstFailing.Load() {
			return errors.New("no leader")
		}

		return nil
	})
	l.await(t, first)

	stopSecond := second.keepRegistered(t, client, func() error { return nil })
	l.await(t, first, second)

	isFirstFailing.Store(true)
	l.await(t, second)

	isFirstFailing.Store(false)
	l.await(t, first, second)

	stopSecond()
	l.await(t, first)
}

func TestLostRegistrationIsRepeated(t *testing.T) {
	_, client := startFake(t)
	testLostRegistrationIsRepeated(t, client)
}

func TestIntegrationLostRegistrationIsRepeated(t *testing.T) {
	testLostRegistrationIsRepeated(t, startConsul(t))
}

func testLostRegistrationIsRepeated(t *testing.T, client *api.Client) {
	s := startService(t)
	s.keepRegistered(t, client, func() error { return nil })
	watch(t, client).await(t, s)

	require.NoError(t, client.Agent().ServiceDeregister(s.registration().ID))
	watch(t, client).await(t, s)
}

func TestIntegrationSilentInstanceIsRemoved(t *testing.T) {
	client := startConsul(t)
	s := startService(t)
	l := watch(t, client)

	s.register(t, client)
	l.await(t, s)
	l.await(t)
}

func TestDeregisterReturnsAgentError(t *testing.T) {
	_, client := startFake(t)
	deregister := testService{address: "127.0.0.1:1", port: 1}.register(t, client)
	require.NoError(t, deregister(t.Context()))
	require.Error(t, deregister(t.Context()))
}

func TestDialByServiceName(t *testing.T) {
	_, client := startFake(t)
	testDialByServiceName(t, client)
}

func TestIntegrationDialByServiceName(t *testing.T) { testDialByServiceName(t, startConsul(t)) }

func testDialByServiceName(t *testing.T, client *api.Client) {
	startService(t).register(t, client)
	conn, err := grpc.NewClient("consul:///shop", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithResolvers(discovery.NewConsulBuilder(client, nil)))
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	watch(t, client).awaitSome(t)
	_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true))
	require.NoError(t, err)
}

func (c *recordingConn) awaitSome(t *testing.T) {
	t.Helper()

	for len(<-c.states) == 0 {
		require.NoError(t, t.Context().Err())
	}
}

func TestAddressesAreKeptWhileAgentIsDown(t *testing.T) {
	f, client := startFake(t)
	s, other := startService(t), startService(t)
	s.register(t, client)
	l := watch(t, client)
	l.await(t, s)
	f.change(func() { f.down = true })
	f.awaitQueries(t, 4)
	require.Empty(t, l.states)
	require.Empty(t, l.errors, "reporting an error would make gRPC drop the addresses")
	other.register(t, client)
	f.change(func() { f.down = false })
	l.await(t, s, other)
}

func TestInitialFailureIsReported(t *testing.T) {
	f, client := startFake(t)
	f.change(func() { f.down = true })

	l := watch(t, client)
	require.ErrorContains(t, <-l.errors, "No cluster leader")
	f.change(func() { f.down = false })
	l.await(t)
}

func TestDecreasingIndexResetsWatch(t *testing.T) {
	f, client := startFake(t)
	s := startService(t)
	s.register(t, client)
	l := watch(t, client)
	l.await(t, s)
	n := f.awaitQueries(t, 0)
	f.change(func() { f.index = 3 })
	f.awaitQueries(t, 3)
	f.mu.Lock()
	require.Equal(t, []uint64{0, 3}, f.queries[n:n+2])
	f.mu.Unlock()

	other := startService(t)
	other.register(t, client)
	l.await(t, s, other)
}

// awaitQueries waits for n more queries, or until one is blocking, and returns the total count.
func (f *fakeAgent) awaitQueries(t *testing.T, n int) int {
	t.Helper()
	f.mu.Lock()
	want := len(f.queries) + n
	f.mu.Unlock()

	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for {
		f.mu.Lock()
		have, open := len(f.queries), len(f.queries) > 0 && f.queries[len(f.queries)-1] == f.index
		f.mu.Unlock()

		hasEnough := n > 0 && have >= want
		if hasEnough || open {
			return have
		}

		select {
		case <-tick.C:
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}

func TestStaticResolver(t *testing.T) {
	l := &recordingConn{states: make(chan []string, 1)}
	r, err := discovery.NewStaticBuilder().Build(target(t, "static:///a:1,b:2"), l, resolver.BuildOptions{})
	require.NoError(t, err)
	r.Close()
	require.Equal(t, []string{"a:1", "b:2"}, <-l.states)
	_, err = discovery.NewStaticBuilder().Build(target(t, "static:///a:1,b"), l, resolver.BuildOptions{})
	require.ErrorContains(t, err, `address must be host:port, got "b"`)
	_, err = discovery.NewConsulBuilder(nil, nil).Build(target(t, "consul:///"), l, resolver.BuildOptions{})
	require.ErrorContains(t, err, "no service name")
}

func TestInvalidRegistration(t *testing.T) {
	_, err := discovery.Register(t.Context(), nil, discovery.Registration{Port: -1})
	for _, field := range []string{"ID is required", "name is required", "address is required", "65535, got -1"} {
		require.ErrorContains(t, err, field)
	}
}
