package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/groupby"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// cluster is a set of connected replicas, each named after its address.
type estate struct {
	*clock
	nodes []*bench
	conns map[string]*link

	mu        sync.Mutex // guards addresses and changed
	addresses []string
	changed   chan struct{}
}

// Addresses implements Members.
func (e *estate) Addresses() ([]string, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.addresses, e.changed
}

// setMembers changes the discovered addresses.
func (e *estate) become(members []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.addresses = members
	close(e.changed)
	e.changed = make(chan struct{})
}

// faultyConn is a connection that can fail or hang.
type link struct {
	grpc.ClientConnInterface
	mu          sync.Mutex // guards the fields below
	dead, hangs bool
	calls       int
}

func (l *link) set(dead, hangs bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead, l.hangs, l.calls = dead, hangs, 0
}

// callCount returns the number of calls since set.
func (l *link) asked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls
}

// Invoke implements grpc.ClientConnInterface.
func (l *link) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	l.mu.Lock()
	l.calls++
	dead, hangs := l.dead, l.hangs
	l.mu.Unlock()
	switch {
	case dead:
		return status.Error(codes.Unavailable, "connection refused")
	case hangs:
		<-ctx.Done()
		return ctx.Err()
	}
	return l.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

func newEstate(t require.TestingT, nodes int, change ...func(*Config)) *estate {
	e := &estate{clock: &clock{now: t0().Add(10 * time.Second)}, conns: make(map[string]*link), changed: make(chan struct{})}
	for i := range nodes {
		e.addresses = append(e.addresses, fmt.Sprintf("10.0.0.%d:7403", i+1))
	}
	for _, address := range e.addresses {
		b := newBench(t, func(c *Config) {
			for _, f := range change {
				f(c)
			}
		})
		b.close()
		b.clock, b.node, b.members = e.clock, address, e
		b.dial = func(to string) (grpc.ClientConnInterface, func() error, error) {
			return e.conns[to], func() error { return nil }, nil
		}
		e.nodes = append(e.nodes, b)
		e.begin(b)
	}
	return e
}

// start starts or restarts a replica.
func (e *estate) begin(b *bench) {
	b.start()
	watch, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(b.t, err)
	local := rpc.NewLocal(watch, time.Minute)
	b.Register(local)
	if e.conns[b.node] == nil {
		e.conns[b.node] = new(link)
	}
	e.conns[b.node].ClientConnInterface = local.Conn()
}

// standalone returns a service outside the cluster that shares its clock.
func (e *estate) single(t require.TestingT) *bench {
	b := newBench(t)
	b.close()
	b.clock = e.clock
	b.start()
	return b
}

func (e *estate) close() {
	for _, b := range e.nodes {
		b.close()
	}
}

// wait advances the clock, flushing all replicas every second.
func (e *estate) wait(d time.Duration) {
	for ; d > 0; d -= time.Second {
		e.advance(min(d, time.Second))
		for _, b := range e.nodes {
			require.NoError(b.t, b.flusher.settle(context.Background()))
		}
	}
}

// clusterStore distributes commits over the replicas and reads through the first.
type spread struct {
	Store
	*estate
}

func (s spread) Commit(c *Commit) error {
	for i, b := range s.nodes {
		own := *c
		own.Fragments = slices.DeleteFunc(slices.Clone(c.Fragments), func(f Fragment) bool { return int(f.Trace[15])%len(s.nodes) != i })
		if err := b.store.Commit(&own); err != nil {
			return err
		}
	}
	return nil
}

// Trace implements tracestore.Store.
func (s spread) Trace(t id.Trace) (*Row, []Spans, error) {
	found, err := s.nodes[0].querier.readAll(context.Background(), t)
	if err != nil {
		return nil, nil, err
	}
	return found.row, found.spans, nil
}

// Search implements tracestore.Store.
func (s spread) Search(q Query) (Page, error) {
	return s.nodes[0].querier.searchStored(context.Background(), q)
}

// Aggregate implements tracestore.Store.
func (s spread) Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error) {
	return s.nodes[0].querier.aggregate(ctx, q, by)
}

// Delete implements tracestore.Store.
func (s spread) Delete(ctx context.Context, _ time.Time, tenant string) (int, error) {
	n, err := s.nodes[0].querier.delete(ctx, tenant)
	return int(n), err
}

// Retain implements tracestore.Store.
func (s spread) Retain(before time.Time, maxBytes int64) (all int, err error) {
	for _, b := range s.nodes {
		n, failed := b.store.Retain(before, maxBytes)
		all, err = all+n, errors.Join(err, failed)
	}
	return all, err
}

// Close does nothing; the test closes the cluster.
func (s spread) Close() error { return nil }

func TestClusterConformance(t *testing.T) {
	for name, test := range map[string]func(*testing.T, Store, func() Store){
		"search filters":    searchesFilter,
		"stable pagination": pagesAreStable,
		"attribute types":   valuesAreOfAnyKind,
		"aggregation":       aggregatesAreExact,
		"tenant deletion":   tenantsGoAlone,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEstate(t, 3)
			defer e.close()
			s := spread{estate: e}
			test(t, s, func() Store { return s })
		})
	}
}

// scatteredCluster holds randomly distributed spans, and a reference service holds all of them.
type strewn struct {
	*estate
	alone *bench
}

func strew(t *rapid.T, traces, spans int) strewn {
	s := strewn{estate: newEstate(t, rapid.IntRange(1, 4).Draw(t, "processes"))}
	s.alone = s.single(t)
	s.come(t, 1, traces, spans)
	return s
}

// pushRound generates and distributes the traces of a numbered round.
func (s strewn) come(t *rapid.T, time, traces, spans int) {
	var together []*tracev1.ResourceSpans
	apart := make([][]*tracev1.ResourceSpans, len(s.nodes))
	for trace := range traces {
		for i := range rapid.IntRange(1, spans).Draw(t, "spans") {
			start, parent := rapid.IntRange(0, 50).Draw(t, "from"), rapid.IntRange(0, i).Draw(t, "parent")
			name := rapid.SampledFrom([]string{"get", "put"}).Draw(t, "name")
			sp := span(uint64(10*time+trace), uint64(i+1), uint64(parent), name, serving, start, start+rapid.IntRange(0, 50).Draw(t, "lasts"))
			if rapid.IntRange(0, 3).Draw(t, "fails") == 0 {
				failing(sp, "no")
			}
			with(sp, text("user", rapid.SampledFrom([]string{"ann", "bob"}).Draw(t, "user")))
			r := from(rapid.SampledFrom([]string{"front", "cart"}).Draw(t, "service"), sp)
			together = append(together, r)
			for _, at := range rapid.SliceOfNDistinct(rapid.IntRange(0, len(s.nodes)-1), 1, -1, rapid.ID).Draw(t, "places") {
				apart[at] = append(apart[at], r)
			}
		}
	}
	s.alone.push(uint64(time), together...)
	for i, spans := range apart {
		if len(spans) > 0 {
			s.nodes[i].push(uint64(time), spans...)
		}
	}
}

// flushAll waits long enough for parts without a root to be flushed.
func (s strewn) settle() {
	s.wait(40 * time.Second)
	require.NoError(s.alone.t, s.alone.flusher.settle(context.Background()))
}

func (s strewn) close() {
	s.estate.close()
	s.alone.close()
}

// anyReplica draws a replica.
func (s strewn) any(t *rapid.T) *bench {
	return s.nodes[rapid.IntRange(0, len(s.nodes)-1).Draw(t, "asked")]
}

func TestSplitTraceMatchesSingleReplica(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := strew(t, 1, 8)
		defer s.close()
		if rapid.Bool().Draw(t, "settled") {
			s.settle()
		}
		requireAlike(t, s.any(t).server, s.alone.server, traceOf(10).String())
	})
}

func TestClusterSearchMatchesSingleReplica(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := strew(t, 4, 3)
		defer s.close()
		settled := rapid.Bool().Draw(t, "settled")
		if settled {
			s.settle()
		}
		if rapid.Bool().Draw(t, "others are open") {
			s.come(t, 2, 3, 3)
			settled = false
		}
		// Positive conditions may match on any replica; negative ones must hold for the merged
		// trace.
		q := rapid.SampledFrom([]Query{
			{},
			{Service: "cart"},
			{Operation: "put"},
			{Service: "front", Operation: "get"},
			{Attributes: []Attribute{{"user", "ann"}}},
			{Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR},
			{Status: assemblyv1.StatusFilter_STATUS_FILTER_OK},
			{MaxDuration: 40 * time.Millisecond},
			{From: t0().Add(20 * time.Millisecond)},
		}).Draw(t, "query")
		q.Limit = rapid.IntRange(1, 7).Draw(t, "limit")
		got, want := pages(t, s.any(t), q), pages(t, s.alone, q)
		require.ElementsMatch(t, want, got)
		if settled && q.Service+q.Operation == "" && q.Attributes == nil && q.Status != assemblyv1.StatusFilter_STATUS_FILTER_ERROR {
			require.Equal(t, want, got, "the newest start comes first")
		}
		all, some := pages(t, s.alone, Query{Limit: 9, Service: "cart", MinDuration: 50 * time.Millisecond}), pages(t, s.any(t), Query{Limit: 9, Service: "cart", MinDuration: 50 * time.Millisecond})
		require.Subset(t, all, some)
	})
}

func TestMergedPageEndsAtFirstCursor(t *testing.T) {
	row := func(trace uint64) *Row {
		return &Row{Summary: &assemblyv1.TraceSummary{TraceId: traceOf(trace).String(), StartTime: timestamppb.New(t0().Add(time.Duration(trace)))}}
	}
	one, other := Page{Rows: []*Row{row(9), row(7), row(3)}}, Page{Rows: []*Row{row(8)}, Cursor: placeOf(row(5).position())}
	for limit, want := range map[int]struct {
		traces []uint64
		cursor string
	}{9: {[]uint64{9, 8, 7}, placeOf(row(5).position())}, 2: {[]uint64{9, 8}, placeOf(row(8).position())}} {
		page := mergePages([]Page{one, other}, limit)
		require.Equal(t, want.traces, tracesOf(page))
		require.Equal(t, want.cursor, page.Cursor)
	}
}

// searchAllPages returns the trace numbers from all pages.
func pages(t *rapid.T, b *bench, q Query) (all []uint64) {
	for {
		page, more, err := b.querier.search(context.Background(), q)
		require.NoError(t, err)
		require.False(t, more)
		require.LessOrEqual(t, len(page.Rows), q.Limit)
		all = append(all, tracesOf(page)...)
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return all
		}
	}
}

// requireSameTrace compares a trace and its critical path on two replicas.
func requireAlike(t *rapid.T, a, b *server, trace string) {
	ctx, req := context.Background(), &assemblyv1.GetTraceRequest{TraceId: trace}
	got, err := a.GetTrace(ctx, req)
	require.NoError(t, err)
	want, err := b.GetTrace(ctx, req)
	require.NoError(t, err)
	want.Summary.SettleTime, got.Summary.SettleTime = nil, nil // depends on the last part flushed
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
