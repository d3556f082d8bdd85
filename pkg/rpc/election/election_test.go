package election

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fullstorydev/grpchan"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

var errStorage = errors.New("storage is down")

// cluster has one lease and an in-memory network. Tests run in virtual time.
type cluster struct {
	t         *testing.T
	listeners sync.Map // by address
	running   atomic.Int32

	mu     sync.Mutex // guards the fields below
	holder string
	expiry time.Time
}

func inCluster(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, &cluster{t: t}) })
}

func advance(d time.Duration) {
	time.Sleep(d + time.Millisecond)
	synctest.Wait()
}

// instance is the lease client and the service of one process.
type instance struct {
	// intercepted counts the calls of the interceptor that Register adds.
	intercepted atomic.Int32

	diagnosisv1.UnimplementedDiagnosisServiceServer
	*cluster
	lease                    *Lease
	replica                  *Replica
	stop                     func()
	partitioned, storageDown atomic.Bool
	behind, unresponsive     atomic.Bool
	pause                    atomic.Int64 // time that has passed without timers firing
	term                     atomic.Pointer[context.Context]
}

func (c *cluster) instance(id string) *instance {
	i := &instance{cluster: c}
	i.lease = &Lease{Client: i, Log: slog.New(slog.DiscardHandler), Service: "diagnosis", ID: id, Address: id}
	i.lease.Now = func() time.Time { return time.Now().Add(time.Duration(i.pause.Load())) }
	return i
}

func (i *instance) AcquireLease(_ context.Context, in *samplingv1.AcquireLeaseRequest, _ ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.partitioned.Load() {
		return nil, status.Error(codes.Unavailable, "no quorum")
	}
	if i.holder != in.GetHolder() && time.Now().Before(i.expiry) {
		return nil, status.Error(codes.Aborted, "held")
	}

	i.holder, i.expiry = in.GetHolder(), time.Now().Add(in.GetTtl().AsDuration())
	return &samplingv1.AcquireLeaseResponse{}, nil
}

func (i *instance) ReleaseLease(_ context.Context, in *samplingv1.ReleaseLeaseRequest, _ ...grpc.CallOption) (*samplingv1.ReleaseLeaseResponse, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.holder == in.GetHolder() && !i.partitioned.Load() {
		i.expiry = time.Time{}
	}
	return &samplingv1.ReleaseLeaseResponse{}, nil
}

func (i *instance) ListLeases(context.Context, *samplingv1.ListLeasesRequest, ...grpc.CallOption) (*samplingv1.ListLeasesResponse, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.partitioned.Load() {
		return nil, status.Error(codes.Unavailable, "no quorum")
	}
	if !time.Now().Before(i.expiry) {
		return &samplingv1.ListLeasesResponse{}, nil
	}
	return &samplingv1.ListLeasesResponse{Leases: []*samplingv1.Lease{{Name: "diagnosis", Holder: i.holder, ExpireTime: timestamppb.New(i.expiry)}}}, nil
}

func (i *instance) Register(r grpc.ServiceRegistrar) {
	count := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		i.intercepted.Add(1)
		return next(ctx, req)
	}
	diagnosisv1.RegisterDiagnosisServiceServer(grpchan.WithUnaryInterceptors(r, count), i)
}

func (i *instance) Run(ctx context.Context) error {
	if i.running.Add(1) > 1 {
		i.t.Error("two instances are active")
	}
	defer i.running.Add(-1)
	i.term.Store(&ctx)
	<-ctx.Done()
	return nil
}

func (i *instance) GetIncident(ctx context.Context, in *diagnosisv1.GetIncidentRequest) (*diagnosisv1.GetIncidentResponse, error) {
	if i.unresponsive.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &diagnosisv1.GetIncidentResponse{Incident: &diagnosisv1.Incident{Id: i.lease.ID + "/" + tenant.FromContext(ctx) + "/" + in.GetId()}}, nil
}

func (c *cluster) dial(address string) (grpc.ClientConnInterface, func() error, error) {
	conn, err := rpc.Dial("passthrough:///"+address, time.Second, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		l, _ := c.listeners.Load(address)
		return l.(*bufconn.Listener).DialContext(ctx)
	}))
	return conn, conn.Close, err
}

func (i *instance) start() *instance {
	i.replica = NewReplica(Options{
		Log: i.lease.Log, Lease: i.lease, APIs: []*grpc.ServiceDesc{&diagnosisv1.DiagnosisService_ServiceDesc}, Dial: i.dial,
		Retryable: func(err error) bool { return errors.Is(err, errStorage) },
		Eligible: func() error {
			if i.behind.Load() {
				return errStorage
			}
			return nil
		},
		Open: func(context.Context, context.CancelCauseFunc) (Service, error) {
			if i.storageDown.Load() {
				return nil, errStorage
			}
			return i, nil
		},
	})
	server, listener := grpc.NewServer(), bufconn.Listen(1<<16)
	i.replica.Register(server)
	i.listeners.Store(i.lease.Address, listener)
	ctx, cancel := context.WithCancel(i.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(listener) })
	wg.Go(func() {
		if err := i.replica.Run(ctx); err != nil {
			i.t.Error(err)
		}
	})

	i.stop = func() { cancel(); server.Stop(); wg.Wait() }
	i.t.Cleanup(i.stop)
	advance(0)
	return i
}

// call returns the instance, tenant and argument that served a call to i, or the status code.
func (i *instance) call() string {
	conn, closeConn, _ := i.dial(i.lease.Address)
	defer closeConn()
	return call(i.t.Context(), conn)
}

func call(ctx context.Context, conn grpc.ClientConnInterface) string {
	out, err := diagnosisv1.NewDiagnosisServiceClient(conn).GetIncident(tenant.NewContext(ctx, "shop"), &diagnosisv1.GetIncidentRequest{Id: "1"})
	if err != nil {
		return status.Code(err).String()
	}
	return out.GetIncident().GetId()
}

func TestStandbyForwardsAndTakesOverAfterShutdown(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.instance("a").start(), c.instance("b").start()
		advance(3 * ttl)
		require.NoError(t, b.replica.Ready())
		require.Equal(t, []string{"a/shop/1", "a/shop/1"}, []string{a.call(), b.call()})
		a.stop()
		advance(interval)
		require.Equal(t, "b/shop/1", b.call())
	})
}

// Services mask their responses with an interceptor.
func TestReplicaKeepsInterceptorsOfService(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.instance("a").start()
		b := c.instance("b").start()

		a.call()
		b.call()
		require.EqualValues(t, 2, a.intercepted.Load())
	})
}

func TestPartitionedHolderStopsFirstAndReturnsAsStandby(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.instance("a").start(), c.instance("b").start()
		a.partitioned.Store(true)
		advance(validity - interval)
		require.Equal(t, "a/shop/1", b.call())
		advance(interval)
		require.Equal(t, "Unavailable", b.call())
		advance(ttl - validity)
		require.Equal(t, "b/shop/1", b.call())
		require.ErrorContains(t, a.replica.Ready(), "no quorum")
		a.partitioned.Store(false)
		advance(interval)
		require.Equal(t, "b/shop/1", a.call())
		b.stop()
		advance(interval)
		require.Equal(t, "a/shop/1", a.call())
	})
}

func TestPausedHolderStopsBeforeItsTimerFires(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.instance("a").start()
		term := *a.term.Load()
		child, cancel := context.WithCancel(term)
		defer cancel()
		require.NoError(t, term.Err())
		a.pause.Store(int64(validity))
		require.Error(t, term.Err())
		require.Error(t, child.Err())
	})
}

func TestHolderWithoutStorageReleasesLease(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.instance("a")
		a.storageDown.Store(true)
		require.ErrorIs(t, a.start().replica.Ready(), errStorage)
		require.Equal(t, "b/shop/1", c.instance("b").start().call())
	})
}

func TestIneligibleReplicaForwardsButDoesNotTakeOver(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.instance("a").start(), c.instance("b")
		b.behind.Store(true)
		require.ErrorIs(t, b.start().replica.Ready(), errStorage)
		require.Equal(t, "a/shop/1", b.call())
		a.stop()
		advance(ttl)
		require.Equal(t, "Unavailable", b.call())
		b.behind.Store(false)
		advance(interval)
		require.Equal(t, "b/shop/1", b.call())
	})
}

func TestConnFollowsTheHolder(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, client := c.instance("a").start(), c.instance("b").start(), c.instance("client")
		discovered, closeDiscovered, _ := c.dial("a")
		defer closeDiscovered()

		conn := NewConn(ConnOptions{Client: client, Log: a.lease.Log, Service: "diagnosis", Discovered: discovered, Dial: c.dial})
		go func() { _ = conn.Run(t.Context()) }()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.Equal(t, "a/shop/1", call(ctx, conn))

		a.unresponsive.Store(true)
		a.partitioned.Store(true)
		require.Equal(t, "b/shop/1", call(ctx, conn), "a call in progress moves to the new holder")

		a.unresponsive.Store(false)
		a.partitioned.Store(false)
		client.partitioned.Store(true)
		b.stop()
		advance(ttl + 2*interval)
		require.Equal(t, "a/shop/1", call(ctx, conn), "discovery is used without the lease")
	})
}

func TestExclusive(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.instance("a"), c.instance("b")
		require.NoError(t, a.lease.AcquireExclusive(t.Context()))

		kept := make(chan error, 1)
		go func() { kept <- a.lease.KeepExclusive(t.Context()) }()
		require.ErrorIs(t, b.lease.AcquireExclusive(t.Context()), ErrDuplicate)
		require.NoError(t, c.instance("a").lease.AcquireExclusive(t.Context()), "a restart keeps the lease")

		a.partitioned.Store(true)
		require.NoError(t, a.lease.AcquireExclusive(t.Context()), "sampling is not required")
		require.NoError(t, b.lease.AcquireExclusive(t.Context()), "a lease that is not renewed expires")
		go func() { _ = b.lease.KeepExclusive(t.Context()) }()
		advance(ttl)
		require.Empty(t, kept)
		a.partitioned.Store(false)
		require.ErrorIs(t, <-kept, ErrDuplicate)
	})
}
