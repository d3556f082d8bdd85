package system

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"golang.org/x/sync/errgroup"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	loadStep        = 50 * time.Millisecond
	tracesPerStep   = 4
	partWindowSteps = 30 // the parts of a trace are sent within this many steps
	lateSpanSteps   = 60 // steps until the late span of a trace is sent
)

// load splits every trace across all nodes and records the spans it sends.
type load struct {
	cluster *cluster
	stop    func()

	scheduled map[int]*[nodes][]*tracepb.Span // by step
	sent      map[string]int                  // spans by trace
	sums      [nodes]uint64
}

// newLoad starts sending. stop returns after all scheduled spans have been sent.
func newLoad(c *cluster) *load {
	l := &load{cluster: c, scheduled: map[int]*[nodes][]*tracepb.Span{}, sent: map[string]int{}}
	end := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		ticker := time.NewTicker(loadStep)
		defer ticker.Stop()

		for step := 0; ; step++ {
			select {
			case <-end:
				if len(l.scheduled) == 0 {
					return
				}
			default:
				for i := range tracesPerStep {
					l.plan(step, uint64(step*tracesPerStep+i))
				}
			}
			l.send(step)
			<-ticker.C
		}
	})

	l.stop = sync.OnceFunc(func() {
		close(end)
		group.Wait()
	})
	return l
}

// plan schedules the spans of one trace across nodes and future steps. Every fifth trace has one
// error span, in any one part or as the late span.
func (l *load) plan(step int, n uint64) {
	hash := (n + 1) * 0x9e3779b97f4a7c15
	trace := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, n+1), hash)
	now := uint64(time.Now().UnixNano())
	add := func(after, part int, id uint64) {
		s := &tracepb.Span{
			TraceId: trace, SpanId: binary.BigEndian.AppendUint64(nil, id), Name: "work", Kind: tracepb.Span_SPAN_KIND_INTERNAL,
			StartTimeUnixNano: now - 2e6, EndTimeUnixNano: now - 1e6,
		}
		if id > 1 {
			s.ParentSpanId = binary.BigEndian.AppendUint64(nil, 1)
		}
		if n%5 == 0 && id == 2*(n/5%4)+2 {
			s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}
		if l.scheduled[step+after] == nil {
			l.scheduled[step+after] = &[nodes][]*tracepb.Span{}
		}

		to := &l.scheduled[step+after][(int(n)+part)%nodes]
		*to = append(*to, s)
	}

	for part := range nodes {
		after := int(hash >> (8 * part) % partWindowSteps)
		add(after, part, uint64(2*part+1))
		add(after, part, uint64(2*part+2))
	}
	add(lateSpanSteps, int(hash>>32%nodes), 2*nodes+2)
}

// send exports the spans scheduled for step.
func (l *load) send(step int) {
	spans := l.scheduled[step]
	delete(l.scheduled, step)
	if spans == nil {
		return
	}
	var group errgroup.Group
	for i, n := range l.cluster.nodes {
		if len(spans[i]) == 0 {
			continue
		}

		l.sums[i] += uint64(len(spans[i]))
		for _, s := range spans[i] {
			l.sent[hex.EncodeToString(s.GetTraceId())]++
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()

			_, err := n.otlp.Export(ctx, &collectorpb.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
				ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans[i]}},
			}}})
			return err
		})
	}
	if err := group.Wait(); err != nil {
		l.cluster.t.Errorf("export: %v", err)
	}
}

// total returns the number of spans sent to a node.
func (l *load) total(node int) uint64 { return l.sums[node] }

func (l *load) traces() []string { return slices.Sorted(maps.Keys(l.sent)) }

// check verifies that each trace is stored completely or not at all according to its decision, that
// its spans carry the same threshold, and that the ledgers agree. A trace upgraded by a late error
// may lack the spans dropped before the upgrade.
func (l *load) check(decisions map[string]*samplingv1.Decision) {
	t := l.cluster.t
	t.Helper()
	var spans []struct{ TraceId, TraceState string }
	require.NoError(t, l.cluster.clickhouse.Open(t).Select(t.Context(), &spans, "SELECT lower(hex(t.TraceId)) AS TraceId, TraceState FROM triflow_spans AS t FINAL"))

	stored := map[string]int{}
	for _, s := range spans {
		th, _, _ := strings.Cut(s.TraceState, ";rv:")
		require.Equal(t, "ot=th:"+decisions[s.TraceId].GetThreshold(), th, "trace %s", s.TraceId)
		stored[s.TraceId]++
	}
	require.Equal(t, stored, l.cluster.nodes[0].traces(l.cluster))

	kept := 0
	for i, n := range l.cluster.nodes {
		now := n.ledger(t)
		require.Equal(t, l.total(i), now.GetReceived(), "node %d", i)
		require.Zero(t, now.GetPending()+now.GetDuplicates(), "node %d", i)
		kept += int(now.GetKept())
	}
	require.Len(t, spans, kept)

	count := map[string]int{}
	for trace, sent := range l.sent {
		switch d := decisions[trace]; {
		case d.GetVerdict() == samplingv1.Verdict_VERDICT_DROP:
			require.Zero(t, stored[trace], "%v", d)
			count["dropped"]++
		case d.GetUpgraded():
			require.NotZero(t, stored[trace], "%v", d)
			count["upgraded"]++
		default:
			require.Equal(t, sent, stored[trace], "%v", d)
			count["kept by "+d.GetPolicy()]++
		}
	}
	t.Logf("%d traces: %v", len(l.sent), count)
	require.Len(t, count, 4, "the load must produce every outcome")
}

// traces returns the span count of each stored trace.
func (n *node) traces(c *cluster) map[string]int {
	all := map[string]int{}
	in := &assemblyv1.SearchTracesRequest{PageSize: 200, SettledOnly: true}
	for {
		got, err := n.assembly.SearchTraces(c.t.Context(), in)
		require.NoError(c.t, err)

		for _, s := range got.GetTraces() {
			all[s.GetTraceId()] += int(s.GetSpanCount())
		}
		if in.PageToken = got.GetNextPageToken(); in.PageToken == "" {
			return all
		}
	}
}
