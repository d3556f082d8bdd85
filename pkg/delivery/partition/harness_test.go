package partition_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/balance"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const traces = handoffv1.Signal_SIGNAL_TRACES

type span struct{ trace, id uint64 }

// instance is a consumer behind a real gRPC server. Only committed data survives a restart.
type instance struct {
	address string

	mu         sync.Mutex // guards the fields below
	listener   *bufconn.Listener
	store      partition.Store
	holding    bool // if set, batches are reported as counted but not committed
	held       int  // spans received while holding
	resumed    int  // batches received with progress
	fence      *partition.Fence
	onRevoke   func(ctx context.Context) // runs during a revocation, before its reports
	unreported []handoff.Batch           // held batches whose traces are reported by a revocation
	handedOver int                       // spans received with such a report
	kill       func()                    // nil while stopped
	committed  map[string]uint64         // committed position per sender
	stored     map[span]int              // times each span was stored
}

func newInstance(address string, store partition.Store) *instance {
	return &instance{address: address, store: store, listener: bufconn.Listen(1 << 20), committed: make(map[string]uint64), stored: make(map[span]int)}
}

func (i *instance) start(t *testing.T) {
	t.Helper()

	l := &consumer{instance: i, jobs: make(chan handoff.Batch, 64), ended: make(chan struct{})}
	service, err := handoff.NewServer(l, traces, noop.Meter{})
	require.NoError(t, err)
	i.mu.Lock()
	defer i.mu.Unlock()

	listener, server := bufconn.Listen(1<<20), grpc.NewServer()
	handoffv1.RegisterHandoffServiceServer(server, service)
	fence := partition.NewFence(partition.FenceConfig{Server: service, Store: i.store, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Revoke: l.revoke})
	handoffv1.RegisterPartitionServiceServer(server, fence)

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = fence.Run(ctx) })
	wg.Go(func() { _ = server.Serve(listener) })
	wg.Go(l.write)

	i.fence, i.listener, i.kill = fence, listener, func() {
		close(l.ended)
		cancel()
		server.Stop()
		wg.Wait()
	}
}

func (i *instance) stop() {
	i.mu.Lock()
	kill := i.kill
	i.kill = nil
	i.mu.Unlock()
	if kill != nil {
		kill()
	}
}

func (i *instance) up() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.kill != nil
}

func (i *instance) senders() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	var all []string
	for s := range i.committed {
		all = append(all, s)
	}
	return all
}

// consumer is one run of an instance. Like the real services, it commits batches in groups and
// skips positions that are already committed.
type consumer struct {
	instance *instance
	jobs     chan handoff.Batch
	ended    chan struct{}
}

func (c *consumer) Push(ctx context.Context, b handoff.Batch) error {
	c.instance.mu.Lock()
	holding := c.instance.holding
	if b.Progress.Counted {
		c.instance.resumed++
	}
	if len(b.Progress.TraceIDs) > 0 {
		c.instance.handedOver += len(spansOf(b.Payload))
	}
	if holding {
		c.instance.unreported = append(c.instance.unreported, b)
		c.instance.held += len(spansOf(b.Payload))
	}
	c.instance.mu.Unlock()
	if holding {
		b.OnProgress(handoff.Progress{Counted: true})
		return nil
	}

	b.Payload = bytes.Clone(b.Payload)
	select {
	case c.jobs <- b:
		return nil
	case <-c.ended:
		return errors.New("instance is stopped")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// revoke simulates a flush that commits the held batches after their partitions have moved.
func (c *consumer) revoke(ctx context.Context, match func(string) bool) error {
	i := c.instance
	if wait := locked(&i.mu, &i.onRevoke); wait != nil {
		wait(ctx)
	}
	i.mu.Lock()
	defer i.mu.Unlock()

	i.unreported = slices.DeleteFunc(i.unreported, func(b handoff.Batch) bool {
		if match(b.Sender) {
			b.OnProgress(handoff.Progress{TraceIDs: make([]byte, 16)})
		}
		return match(b.Sender)
	})
	return ctx.Err()
}

func (c *consumer) write() {
	var held []handoff.Batch
	linger := time.NewTicker(time.Millisecond)
	defer linger.Stop()

	for {
		select {
		case b := <-c.jobs:
			if held = append(held, b); len(held) < 20 {
				continue
			}
		case <-linger.C:
		case <-c.ended:
			return
		}
		c.instance.commit(held)
		held = nil
	}
}

func (i *instance) commit(held []handoff.Batch) {
	i.mu.Lock()
	for _, b := range held {
		if b.Position > i.committed[b.Sender] {
			i.committed[b.Sender] = b.Position
			for _, s := range spansOf(b.Payload) {
				i.stored[s]++
			}
		}
	}
	i.mu.Unlock()

	for _, b := range held {
		b.Done()
	}
}

func spansOf(payload []byte) (all []span) {
	var m collectorv1.ExportTraceServiceRequest
	if err := proto.Unmarshal(payload, &m); err != nil {
		panic(err) // the test encoded the payload
	}

	for _, r := range m.GetResourceSpans() {
		for _, s := range r.GetScopeSpans() {
			for _, s := range s.GetSpans() {
				all = append(all, span{binary.BigEndian.Uint64(s.GetTraceId()[8:]), binary.BigEndian.Uint64(s.GetSpanId())})
			}
		}
	}
	return all
}

// cluster is a set of instances and the WAL distributed to them.
type cluster struct {
	t           *testing.T
	instances   []*instance
	store       *memoryStore
	resolver    *manual.Resolver
	members     *discovery.Members
	log         *wal.Log
	distributor *partition.Distributor
	reached     chan uint64 // positions that were released
}

// newCluster starts the instances, makes the first known of them discoverable and fills the WAL.
func newCluster(t *testing.T, instances, known, records int) *cluster {
	e := &cluster{t: t, store: new(memoryStore), resolver: manual.NewBuilderWithScheme("cluster"), reached: make(chan uint64, 10_000)}
	for i := range instances {
		p := newInstance(fmt.Sprintf("p%d:1", i), e.store)
		p.start(t)
		t.Cleanup(p.stop)
		e.instances = append(e.instances, p)
	}
	e.resolver.InitialState(e.state(e.instances[:known]))
	var err error
	e.members, err = discovery.Watch("cluster:///all", e.resolver)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.members.Close()) })
	e.log, err = wal.Open(t.TempDir(), wal.Options{SegmentBytes: 1 << 16, Sync: wal.SyncNone})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.log.Close()) })
	e.fillTo(records)
	return e
}

// fillTo appends records until the WAL has n. Tests append after a membership change so that the
// sender cannot finish before the change takes effect.
func (c *cluster) fillTo(n int) {
	for i := c.log.Stats().Position; i < uint64(n); i++ {
		_, err := c.log.Append(context.Background(), 1, record(c.t, i))
		require.NoError(c.t, err)
	}
}

func record(t *testing.T, n uint64) []byte {
	scope := &tracev1.ScopeSpans{}
	for i := range n%5 + 1 {
		scope.Spans = append(scope.Spans, &tracev1.Span{
			TraceId: binary.BigEndian.AppendUint64([]byte("trace of"), (n+i)%97), SpanId: binary.BigEndian.AppendUint64(nil, 5*n+i+1),
		})
	}

	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{scope}}}})
	require.NoError(t, err)
	return b
}

func (*cluster) state(known []*instance) (s resolver.State) {
	for _, p := range known {
		s.Addresses = append(s.Addresses, resolver.Address{Addr: p.address})
	}
	return s
}

func (c *cluster) setMembers(known ...*instance) { c.resolver.UpdateState(c.state(known)) }

func (c *cluster) dial(address string) (grpc.ClientConnInterface, func() error, error) {
	i := slices.IndexFunc(c.instances, func(p *instance) bool { return p.address == address })
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			c.instances[i].mu.Lock()
			listener := c.instances[i].listener
			c.instances[i].mu.Unlock()
			return listener.DialContext(ctx)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond}, MinConnectTimeout: time.Minute}))
	if err != nil {
		return nil, nil, err
	}
	return conn, conn.Close, nil
}

// startSender dispatches the WAL until stop is called.
func (c *cluster) startSender() (stop func()) {
	c.distributor = partition.New(partition.Config{
		Name: "a", Signal: traces, Members: c.members, Store: c.store, Dial: c.dial, Health: balance.HealthSettings{Interval: 5 * time.Millisecond, Timeout: time.Minute},
	})
	dispatcher, err := handoff.NewDispatcher(handoff.DispatcherConfig{
		Sender: "log", Signal: traces, Source: source{c.log}, Consumer: c.distributor, DrainTimeout: time.Nanosecond, MaxBatches: 200,
		OnDone: func(position uint64) { c.reached <- position },
	})
	require.NoError(c.t, err)

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = c.distributor.Run(ctx) })
	wg.Go(func() { _ = dispatcher.Run(ctx) })

	stop = sync.OnceFunc(func() { cancel(); wg.Wait() })
	c.t.Cleanup(stop)
	return stop
}

// await waits until the WAL checkpoint reaches position.
func (c *cluster) await(position uint64) {
	c.t.Helper()

	for c.log.Released() < position {
		select {
		case <-c.reached:
		case <-time.After(time.Minute):
			c.t.Fatalf("checkpoint is at %d, want %d: %+v", c.log.Released(), position, c.distributor.Members())
		}
	}
}

// stored returns, per span, the number of instances that have it and the total number of copies.
func (c *cluster) stored() (holders, copies map[span]int) {
	holders, copies = make(map[span]int), make(map[span]int)
	for _, p := range c.instances {
		p.mu.Lock()
		for s, n := range p.stored {
			holders[s]++
			copies[s] += n
		}
		p.mu.Unlock()
	}
	return holders, copies
}

// source adapts a WAL to handoff.Source.
type source struct{ *wal.Log }

func (s source) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	r, err := s.Reader(after + 1).Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return handoff.Entry{}, handoff.ErrSourceClosed
	}
	return handoff.Entry{Position: r.Position, Total: r.Total, Items: int(r.Weight), Payload: r.Data, Free: func() {
		for i := range r.Data {
			r.Data[i] = 0xff // detect use after free
		}
	}}, err
}

func (s source) Read(ctx context.Context, position uint64) ([]byte, error) {
	r, err := s.Reader(position).Next(ctx)
	return r.Data, err
}

// memoryStore is a Store whose lease never expires.
type memoryStore struct {
	mu         sync.Mutex // guards all fields
	assignment *handoffv1.Assignment
	holder     string
	down       bool
}

func (s *memoryStore) Load(context.Context) (*handoffv1.Assignment, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return nil, "", errors.New("no leader")
	}
	return s.assignment, fmt.Sprint(s.assignment.GetEpoch()), nil
}

func (s *memoryStore) Save(_ context.Context, a *handoffv1.Assignment, etag string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down || etag != fmt.Sprint(s.assignment.GetEpoch()) {
		return errors.New("not saved")
	}

	s.assignment = a
	return nil
}

func (s *memoryStore) Lead(_ context.Context, holder string) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holder == "" {
		s.holder = holder
	}
	return s.holder == holder, nil
}

// awaitPartitions waits until the sender assigns the given numbers of partitions to its members.
func (c *cluster) awaitPartitions(want ...int) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		var got []int
		for _, m := range c.distributor.Members() {
			got = append(got, m.Partitions)
		}
		assert.Equal(t, want, got)
	}, time.Minute, time.Millisecond)
}

func locked[T any](mu *sync.Mutex, value *T) T {
	mu.Lock()
	defer mu.Unlock()
	return *value
}
