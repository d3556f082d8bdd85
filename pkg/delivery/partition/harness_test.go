package partition_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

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

// span is one that a process has stored.
type span struct{ trace, id uint64 }

// process is a receiver behind a real server. What it has committed survives its end; what it holds does not.
type process struct {
	address string

	mu       sync.Mutex // guards what follows
	listener *bufconn.Listener
	kill     func()            // nil while it is down
	marks    map[string]uint64 // positions that are committed, by sender
	stored   map[span]int      // how often
}

func newProcess(address string) *process {
	return &process{address: address, listener: bufconn.Listen(1 << 20), marks: make(map[string]uint64), stored: make(map[span]int)}
}

func (p *process) start(t *testing.T) {
	t.Helper()
	l := &life{of: p, jobs: make(chan handoff.Batch, 64), ended: make(chan struct{})}
	service, err := handoff.NewServer(l, traces, noop.Meter{})
	require.NoError(t, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	listener, server := bufconn.Listen(1<<20), grpc.NewServer()
	handoffv1.RegisterHandoffServiceServer(server, service)
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(listener) })
	wg.Go(l.write)
	p.listener, p.kill = listener, func() {
		close(l.ended)
		server.Stop()
		wg.Wait()
	}
}

func (p *process) stop() {
	p.mu.Lock()
	kill := p.kill
	p.kill = nil
	p.mu.Unlock()
	if kill != nil {
		kill()
	}
}

func (p *process) up() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.kill != nil
}

// senders tells whom the process has had batches from.
func (p *process) senders() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for s := range p.marks {
		all = append(all, s)
	}
	return all
}

// life is a process from its start to its end. It commits several batches at a time, as the services do, and passes over
// positions that it has committed.
type life struct {
	of    *process
	jobs  chan handoff.Batch
	ended chan struct{}
}

func (l *life) Push(ctx context.Context, b handoff.Batch) error {
	b.Payload = bytes.Clone(b.Payload)
	select {
	case l.jobs <- b:
		return nil
	case <-l.ended:
		return errors.New("it is down")
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *life) write() {
	var held []handoff.Batch
	linger := time.NewTicker(time.Millisecond)
	defer linger.Stop()
	for {
		select {
		case b := <-l.jobs:
			if held = append(held, b); len(held) < 20 {
				continue
			}
		case <-linger.C:
		case <-l.ended:
			return
		}
		l.of.commit(held)
		held = nil
	}
}

func (p *process) commit(held []handoff.Batch) {
	p.mu.Lock()
	for _, b := range held {
		if b.Position > p.marks[b.Sender] {
			p.marks[b.Sender] = b.Position
			for _, s := range spansOf(b.Payload) {
				p.stored[s]++
			}
		}
	}
	p.mu.Unlock()
	for _, b := range held {
		b.Done()
	}
}

func spansOf(payload []byte) (all []span) {
	var m collectorv1.ExportTraceServiceRequest
	if err := proto.Unmarshal(payload, &m); err != nil {
		panic(err) // it was marshalled here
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

// estate is processes, some of which are known, and the log that is handed on to them.
type estate struct {
	t         *testing.T
	processes []*process
	crowd     *manual.Resolver
	members   *discovery.Members
	log       *wal.Log
	receiver  *partition.Receiver
	reached   chan uint64 // positions that were released
}

// newEstate has processes that are up, of which the first ones are known, and a log with records of up to five spans of as many of
// the traces.
func newEstate(t *testing.T, processes, known, records int) *estate {
	e := &estate{t: t, crowd: manual.NewBuilderWithScheme("crowd"), reached: make(chan uint64, records)}
	for i := range processes {
		p := newProcess(fmt.Sprintf("p%d:1", i))
		p.start(t)
		t.Cleanup(p.stop)
		e.processes = append(e.processes, p)
	}
	e.crowd.InitialState(e.state(e.processes[:known]))
	var err error
	e.members, err = discovery.Follow("crowd:///all", e.crowd)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.members.Close()) })
	e.log, err = wal.Open(t.TempDir(), wal.Options{SegmentBytes: 1 << 16, Sync: wal.SyncNone})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.log.Close()) })
	for i := range records {
		_, err := e.log.Append(context.Background(), 1, record(t, uint64(i)))
		require.NoError(t, err)
	}
	return e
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

func (*estate) state(known []*process) (s resolver.State) {
	for _, p := range known {
		s.Addresses = append(s.Addresses, resolver.Address{Addr: p.address})
	}
	return s
}

func (e *estate) know(known ...*process) { e.crowd.UpdateState(e.state(known)) }

func (e *estate) dial(address string) (grpc.ClientConnInterface, func() error, error) {
	i := slices.IndexFunc(e.processes, func(p *process) bool { return p.address == address })
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			e.processes[i].mu.Lock()
			listener := e.processes[i].listener
			e.processes[i].mu.Unlock()
			return listener.DialContext(ctx)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond}, MinConnectTimeout: time.Second}))
	if err != nil {
		return nil, nil, err
	}
	return conn, conn.Close, nil
}

// handOn is an ingestion from its start to the call of end.
func (e *estate) handOn() (end func()) {
	e.receiver = partition.New(partition.Config{
		Signal: traces, Members: e.members, Dial: e.dial, Health: balance.HealthSettings{Interval: 5 * time.Millisecond, Timeout: time.Second},
	})
	pump, err := handoff.NewPump(handoff.PumpConfig{
		Sender: "log", Signal: traces, Log: source{e.log}, Receiver: e.receiver, Drain: time.Nanosecond, MaxBatches: 200,
		OnDone: func(position uint64) { e.reached <- position },
	})
	require.NoError(e.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = e.receiver.Run(ctx) })
	wg.Go(func() { _ = pump.Run(ctx) })
	end = sync.OnceFunc(func() { cancel(); wg.Wait() })
	e.t.Cleanup(end)
	return end
}

// await waits until the log is released up to a position.
func (e *estate) await(position uint64) {
	e.t.Helper()
	for e.log.Released() < position {
		select {
		case <-e.reached:
		case <-time.After(time.Minute):
			e.t.Fatalf("the log is at %d, want %d: %+v", e.log.Released(), position, e.receiver.Known())
		}
	}
}

// stored counts where each span is and how often in all.
func (e *estate) stored() (places, times map[span]int) {
	places, times = make(map[span]int), make(map[span]int)
	for _, p := range e.processes {
		p.mu.Lock()
		for s, n := range p.stored {
			places[s]++
			times[s] += n
		}
		p.mu.Unlock()
	}
	return places, times
}

// source is a log whose records are payloads.
type source struct{ *wal.Log }

func (s source) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	r, err := s.Reader(after + 1).Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return handoff.Entry{}, handoff.ErrEnded
	}
	return handoff.Entry{Position: r.Position, Total: r.Total, Items: int(r.Weight), Payload: r.Data, Free: func() {
		for i := range r.Data {
			r.Data[i] = 0xff // whoever still reads is found out
		}
	}}, err
}

func (s source) Read(ctx context.Context, position uint64) ([]byte, error) {
	r, err := s.Reader(position).Next(ctx)
	return r.Data, err
}
