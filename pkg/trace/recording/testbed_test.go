package recording

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// testbedTraces returns the traces whose root name has the given prefix. They were recorded from
// test/lab/apps/testbed on one busy machine, with stack traces removed.
func testbedTraces(t *testing.T, prefix string) []*Trace {
	data, err := os.ReadFile("testdata/testbed.jsonl.zst")
	require.NoError(t, err)
	var r Recording
	require.NoError(t, r.Add(data))
	traces := r.Traces()
	Align(traces)
	traces = slices.DeleteFunc(traces, func(tr *Trace) bool { return !strings.HasPrefix(tr.Spans[tr.Tree.Roots[0]].Operation(), prefix) })
	require.NotEmpty(t, traces)
	return traces
}

func spanIndex(tr *Trace, service, prefix string) int32 {
	return int32(slices.IndexFunc(tr.Spans, func(s Span) bool { return s.Service == service && strings.HasPrefix(s.Operation(), prefix) }))
}

func TestRecordedSlowQueryIsCritical(t *testing.T) {
	for _, tr := range testbedTraces(t, "GET /report") {
		query, onPath := spanIndex(tr, "orders", "pg.query"), uint64(0)
		for _, s := range tr.Path().Segments {
			if s.Span == query {
				onPath += s.End - s.Start
			}
		}
		assert.InDelta(t, tr.Tree.Duration(query), onPath, 1e6, "trace %s", tr.ID)
	}
}

func TestRecordedCallsAreOrdered(t *testing.T) {
	for _, tr := range testbedTraces(t, "GET /report") {
		o, query := tr.Order(), order.End(spanIndex(tr, "orders", "pg.query"))
		assert.True(t, o.Before(query, order.Start(spanIndex(tr, "orders", "set"))), "trace %s", tr.ID)
		assert.True(t, o.Before(query, order.Start(spanIndex(tr, "catalog", "incr"))), "trace %s", tr.ID)
	}
}

func TestRecordedTracesHaveNoSkew(t *testing.T) {
	known := 0
	for _, tr := range testbedTraces(t, "") {
		known += countKnown(tr.Clocks)
		assert.False(t, clocks.ByHost(tr.Clocks).HasSkew(), "trace %s", tr.ID)

		for _, c := range tr.Clocks {
			assert.NotEqual(t, skew.Inconsistent, c.Status, "trace %s", tr.ID)
		}
		assert.Empty(t, tr.Order().Moved, "trace %s", tr.ID)
		assert.Empty(t, tr.Path().Warnings(tr.Tree), "trace %s", tr.ID)
	}
	require.Positive(t, known)
}

func TestRecordedErrorsOriginateInDependencies(t *testing.T) {
	for _, tr := range slices.Concat(testbedTraces(t, "GET /tracking"), testbedTraces(t, "POST /checkout")) {
		var w tree.Workload
		w.Measure(tr.Tree)

		for _, r := range w.Requests {
			assert.False(t, r.OwnError, "%s in trace %s", tr.Frame(r.Root), tr.ID)
		}
	}
}

func TestRecordedConnectionsAreNotRequests(t *testing.T) {
	for _, tr := range slices.Concat(testbedTraces(t, "tcp.connect"), testbedTraces(t, "dns.lookup")) {
		var w tree.Workload
		w.Measure(tr.Tree)
		assert.Empty(t, w.Requests)
	}
}
