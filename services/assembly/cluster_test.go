package assembly

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/api"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

// cluster is a set of connected replicas, each named after its address. They share one embedded store
// in place of ClickHouse, so only their in-memory ledgers are meaningful.
type cluster struct {
	*fakeClock
	nodes []*harness
	conns map[string]*faultyConn
	store tracestore.Store

	mu        sync.Mutex // guards addresses and changed
	addresses []string
	changed   chan struct{}
}

// Addresses implements Members.
func (cl *cluster) Addresses() ([]string, <-chan struct{}) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.addresses, cl.changed
}

// setMembers changes the discovered addresses.
func (cl *cluster) setMembers(members []string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()

	cl.addresses = members
	close(cl.changed)
	cl.changed = make(chan struct{})
}

// faultyConn is a connection that can fail or hang.
type faultyConn struct {
	grpc.ClientConnInterface
	mu          sync.Mutex // guards the fields below
	dead, hangs bool
	calls       int
}

func (c *faultyConn) set(dead, hangs bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.dead, c.hangs, c.calls = dead, hangs, 0
}

// callCount returns the number of calls since set.
func (c *faultyConn) callCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls
}

// Invoke implements grpc.ClientConnInterface.
func (c *faultyConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	c.mu.Lock()
	c.calls++
	dead, hangs := c.dead, c.hangs
	c.mu.Unlock()

	switch {
	case dead:
		return status.Error(codes.Unavailable, "connection refused")
	case hangs:
		<-ctx.Done()
		return ctx.Err()
	}
	// Ignore the wall-clock peer timeout, which a healthy replica can exceed on a loaded machine.
	return c.ClientConnInterface.Invoke(context.WithoutCancel(ctx), method, in, out, opts...)
}

func newCluster(t require.TestingT, nodes int, change ...func(*Config)) *cluster {
	cl := &cluster{fakeClock: &fakeClock{now: BaseTime().Add(10 * time.Second)}, conns: make(map[string]*faultyConn), changed: make(chan struct{})}
	var err error
	cl.store, err = embedded.Open(vfs.NewMem(), "traces", embedded.Options{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)

	for i := range nodes {
		cl.addresses = append(cl.addresses, fmt.Sprintf("10.0.0.%d:7403", i+1))
	}

	for _, address := range cl.addresses {
		h := newHarness(t, func(c *Config) {
			for _, f := range change {
				f(c)
			}
		})
		h.close()
		h.clock, h.node, h.members = cl.fakeClock, address, cl
		h.wrap = func(local tracestore.Store) tracestore.Store { return sharedStore{cl.store, local} }
		h.dial = func(to string) (grpc.ClientConnInterface, func() error, error) {
			return cl.conns[to], func() error { return nil }, nil
		}
		cl.nodes = append(cl.nodes, h)
		cl.start(h)
	}
	return cl
}

// sharedStore closes the unused store of a replica instead of the shared one.
type sharedStore struct {
	tracestore.Store
	local tracestore.Store
}

func (s sharedStore) Close() error { return s.local.Close() }

// start starts or restarts a replica.
func (cl *cluster) start(h *harness) {
	h.start()

	watch, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(h.t, err)

	local := rpc.NewLocal(watch, time.Minute)
	h.Register(local)
	if cl.conns[h.node] == nil {
		cl.conns[h.node] = new(faultyConn)
	}

	cl.conns[h.node].ClientConnInterface = local.Conn()
}

// standalone returns a service outside the cluster that shares its clock.
func (cl *cluster) standalone(t require.TestingT) *harness {
	h := newHarness(t)
	h.close()
	h.clock = cl.fakeClock
	h.start()
	return h
}

func (cl *cluster) close() {
	for _, b := range cl.nodes {
		b.close()
	}
	require.NoError(cl.nodes[0].t, cl.store.Close())
}

// wait advances the clock, flushing all replicas every second.
func (cl *cluster) wait(d time.Duration) {
	for ; d > 0; d -= time.Second {
		cl.advance(min(d, time.Second))

		for _, b := range cl.nodes {
			b.publish()
			require.NoError(b.t, b.flusher.Flush(context.Background()))
		}
	}
}

// scatteredCluster holds randomly distributed spans, and a reference service holds all of them.
type scatteredCluster struct {
	*cluster
	reference *harness
}

func newScatteredCluster(t *rapid.T, traces, spans int) scatteredCluster {
	s := scatteredCluster{cluster: newCluster(t, rapid.IntRange(1, 4).Draw(t, "processes"))}
	s.reference = s.standalone(t)
	s.pushRound(t, 1, traces, spans)
	return s
}

// pushRound generates and distributes the traces of a numbered round.
func (s scatteredCluster) pushRound(t *rapid.T, time, traces, spans int) {
	var together []*tracev1.ResourceSpans
	apart := make([][]*tracev1.ResourceSpans, len(s.nodes))
	for trace := range traces {
		for i := range rapid.IntRange(1, spans).Draw(t, "spans") {
			start, parent := rapid.IntRange(0, 50).Draw(t, "from"), rapid.IntRange(0, i).Draw(t, "parent")
			name := rapid.SampledFrom([]string{"get", "put"}).Draw(t, "name")
			sp := NewSpan(uint64(10*time+trace), uint64(i+1), uint64(parent), name, KindServer, start, start+rapid.IntRange(0, 50).Draw(t, "lasts"))
			if rapid.IntRange(0, 3).Draw(t, "fails") == 0 {
				WithError(sp, "no")
			}
			WithAttrs(sp, StringAttr("user", rapid.SampledFrom([]string{"ann", "bob"}).Draw(t, "user")))
			r := ServiceSpans(rapid.SampledFrom([]string{"front", "cart"}).Draw(t, "service"), sp)
			together = append(together, r)
			for _, at := range rapid.SliceOfNDistinct(rapid.IntRange(0, len(s.nodes)-1), 1, -1, rapid.ID).Draw(t, "places") {
				apart[at] = append(apart[at], r)
			}
		}
	}
	s.reference.push(uint64(time), together...)

	for i, spans := range apart {
		if len(spans) > 0 {
			s.nodes[i].push(uint64(time), spans...)
		}
	}
}

// flushAll waits long enough for parts without a root to be flushed.
func (s scatteredCluster) flushAll() {
	s.wait(40 * time.Second)
	require.NoError(s.reference.t, s.reference.flusher.Flush(context.Background()))
}

func (s scatteredCluster) close() {
	s.cluster.close()
	s.reference.close()
}

// anyReplica draws a replica.
func (s scatteredCluster) anyReplica(t *rapid.T) *harness {
	return s.nodes[rapid.IntRange(0, len(s.nodes)-1).Draw(t, "asked")]
}

func TestSplitTraceMatchesSingleReplica(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScatteredCluster(t, 1, 8)
		defer s.close()
		if rapid.Bool().Draw(t, "settled") {
			s.flushAll()
		}
		requireSameTrace(t, s.anyReplica(t).server, s.reference.server, TraceID(10).String())
	})
}

func TestClusterSearchMatchesSingleReplica(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScatteredCluster(t, 4, 3)
		defer s.close()

		flushed := rapid.Bool().Draw(t, "settled")
		if flushed {
			s.flushAll()
		}
		if rapid.Bool().Draw(t, "others are open") {
			s.pushRound(t, 2, 3, 3)

			flushed = false
		}
		// Positive conditions may match on any replica; negative ones must hold for the merged
		// trace.
		q := rapid.SampledFrom([]tracestore.Query{
			{},
			{Service: "cart"},
			{Operation: "put"},
			{Service: "front", Operation: "get"},
			{Attributes: []tracestore.Attribute{{Key: "user", Value: "ann"}}},
			{Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR},
			{Status: assemblyv1.StatusFilter_STATUS_FILTER_OK},
			{MaxDuration: 40 * time.Millisecond},
			{From: BaseTime().Add(20 * time.Millisecond)},
		}).Draw(t, "query")
		q.Limit = rapid.IntRange(1, 7).Draw(t, "limit")
		got, want := searchAllPages(t, s.anyReplica(t), q), searchAllPages(t, s.reference, q)
		require.ElementsMatch(t, want, got)

		selectsSpans := q.Service+q.Operation != "" || q.Attributes != nil || q.Status == assemblyv1.StatusFilter_STATUS_FILTER_ERROR
		if flushed && !selectsSpans {
			require.Equal(t, want, got, "the newest start comes first")
		}

		all, some := searchAllPages(t, s.reference, tracestore.Query{Limit: 9, Service: "cart", MinDuration: 50 * time.Millisecond}), searchAllPages(t, s.anyReplica(t), tracestore.Query{Limit: 9, Service: "cart", MinDuration: 50 * time.Millisecond})
		require.Subset(t, all, some)
	})
}

// searchAllPages returns the trace numbers from all pages.
func searchAllPages(t *rapid.T, h *harness, q tracestore.Query) (all []uint64) {
	for {
		page, more, err := h.querier.Search(context.Background(), q)
		require.NoError(t, err)
		require.False(t, more)
		require.LessOrEqual(t, len(page.Traces), q.Limit)
		all = append(all, TraceNumbers(page)...)
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return all
		}
	}
}

// requireSameTrace compares a trace and its critical path on two replicas.
func requireSameTrace(t *rapid.T, a, b *api.Server, trace string) {
	ctx, req := context.Background(), &assemblyv1.GetTraceRequest{TraceId: trace}
	got, err := a.GetTrace(ctx, req)
	require.NoError(t, err)
	want, err := b.GetTrace(ctx, req)
	require.NoError(t, err)
	// These depend on the last part flushed.
	want.Summary.SettleTime, got.Summary.SettleTime, got.Summary.Phase = nil, nil, min(got.GetSummary().GetPhase(), assemblyv1.TracePhase_TRACE_PHASE_SETTLED)
	require.Equal(t, want.GetSummary().String(), got.GetSummary().String())
	require.ElementsMatch(t, spanTexts(want), spanTexts(got))
	require.ElementsMatch(t, texts(want.GetFindings()), texts(got.GetFindings()))

	path, err := a.GetCriticalPath(ctx, &assemblyv1.GetCriticalPathRequest{TraceId: trace})
	require.NoError(t, err)
	wantPath, err := b.GetCriticalPath(ctx, &assemblyv1.GetCriticalPathRequest{TraceId: trace})
	require.NoError(t, err)
	require.Equal(t, wantPath.String(), path.String())
}

// spanTexts formats each span with its resource.
func spanTexts(resp *assemblyv1.GetTraceResponse) (all []string) {
	for _, r := range resp.GetResourceSpans() {
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				all = append(all, r.GetResource().String()+s.String())
			}
		}
	}
	return all
}

func texts[M fmt.Stringer](all []M) (texts []string) {
	for _, m := range all {
		texts = append(texts, m.String())
	}
	return texts
}
