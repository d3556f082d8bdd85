package collect

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const ledgerWindows = 180

// liveRequest returns a request for the last 5 minutes, with a checkpoint that is 2 minutes old.
func liveRequest(causes ...string) Request {
	return Request{Range: windows(ledgerWindows-60, ledgerWindows), CheckpointTime: window(ledgerWindows - 24), Causes: causes}
}

func serviceID(n int) string { return fmt.Sprintf("s%04d", n) }

// setChains writes the ledger of n services. They form chains of four, the first of which is an entry.
func (f *fakeStores) setChains(n int) {
	add := func(name string, labels map[string]string) {
		s := &evidencev1.Series{Id: uint64(len(f.ledger)), Signal: string(evidence.Ledger), Name: name, Attributes: labels}

		for w := 1; w <= ledgerWindows; w++ {
			s.Times = append(s.Times, int64(window(w)))
			s.Values = append(s.Values, 20)
		}

		f.ledger = append(f.ledger, s)
	}

	for i := range n {
		entry := serviceID(i - i%4)
		if i%4 == 0 {
			add(spanseries.Entries, map[string]string{spanseries.Service: entry})
		} else {
			add(spanseries.ChargedCalls, map[string]string{
				spanseries.Service: entry, spanseries.Owner: serviceID(i), spanseries.Client: serviceID(i - 1), spanseries.Part: spanseries.PartTransit,
			})
		}
	}

	f.write(ledgerWindows, spans)
	f.watermark = int64(window(ledgerWindows))
}

func TestNeighborhoodDoesNotGrowWithTheSystem(t *testing.T) {
	for _, n := range []int{40, 200, 1000} {
		f, c := newFakeStores()
		f.setChains(n)

		req := liveRequest(serviceID(n - 2))
		req.Services = []string{serviceID(n - 4)}

		s := collectFor(t, c, "a", req)
		require.Len(t, s.Omitted, n-neighborhoodSize)
		require.Len(t, s.Entries, n/4)

		for i := n - 4; i < n; i++ {
			require.NotContains(t, s.Omitted, serviceID(i))
		}

		for _, in := range f.requests {
			require.Equal(t, s.Omitted, in.GetOmittedServices())
			require.Equal(t, []string{serviceID(n - 2), serviceID(n - 4), serviceID(n - 3), serviceID(n - 1)}, in.GetServices())
		}
	}
}

func TestLedgerOfOmittedServicesBeginsBeforeTheCheckpoint(t *testing.T) {
	tests := map[string]struct {
		checkpoint evidence.Time
		// The windows of an analysis and of the watch.
		windows, watched int
	}{
		"recent checkpoint": {checkpoint: window(ledgerWindows - 24), windows: 60, watched: 24},
		"old checkpoint":    {checkpoint: window(30), windows: ledgerWindows, watched: ledgerWindows},
		"no checkpoint":     {windows: ledgerWindows, watched: ledgerWindows},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			f, c := newFakeStores()
			f.setChains(100)

			req := liveRequest("s0000")
			req.CheckpointTime = tt.checkpoint

			entries := collectFor(t, c, "a", req).Entries
			require.Len(t, entries, 25)
			require.Len(t, entries[0].Times, ledgerWindows)
			require.Len(t, entries[24].Times, tt.windows)

			ledger, err := c.Ledger(tenant.NewContext(t.Context(), "a"), req)
			require.NoError(t, err)
			require.Equal(t, entries[24].Times[tt.windows-tt.watched:], ledger.Entries[24].Times)
		})
	}
}

func TestLedgerOmitsSeenWindowsUnlessTheyAreRevised(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(4)

	req := liveRequest()
	req.Seen = Position{Time: window(ledgerWindows - 5), Revision: uint64(len(f.written))}

	read := func() *evidence.Snapshot {
		ledger, err := c.Ledger(tenant.NewContext(t.Context(), "a"), req)
		require.NoError(t, err)

		return ledger
	}

	f.write(ledgerWindows-4, spans)
	require.Equal(t, req.Seen.Time, read().Range.Start)
	require.Len(t, read().Entries[0].Times, 5)

	f.write(ledgerWindows-5, spans)
	require.Equal(t, req.Range, read().Range)
	require.Len(t, read().Entries[0].Times, 24)
}

func TestEntryThatHasLongBeenDownHasItsEarlierLedger(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100)

	for _, s := range f.ledger[96:] {
		s.Times = s.GetTimes()[:30]
	}

	entries := collectFor(t, c, "a", liveRequest("s0096")).Entries
	require.Len(t, entries, 25)
	require.Len(t, entries[24].Times, 30)
}

func TestOmittedServices(t *testing.T) {
	tests := map[string]struct {
		services      int
		cause, harmed string
		omitted       int
	}{
		"without suspects": {services: 100, omitted: 100},
		"a cause":          {services: 100, cause: "s0099", omitted: 68},
		"another suspect":  {services: 100, harmed: "s0099", omitted: 99},
		"one neighborhood": {services: neighborhoodSize},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			f, c := newFakeStores()
			f.setChains(tt.services)

			req := liveRequest(tt.cause)
			req.Services = []string{tt.harmed}

			require.Len(t, collectFor(t, c, "a", req).Omitted, tt.omitted)
		})
	}
}

func TestFirstOfTooManyCausesIsRead(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(400)

	req := liveRequest("s0399")
	for i := range 2 * maxHarmed {
		req.Causes = append(req.Causes, serviceID(i))
	}

	require.NotContains(t, collectFor(t, c, "a", req).Omitted, "s0399")
}

func TestNewNeighborhoodIsReadWithItsHistory(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100)

	req := liveRequest("s0099")
	collectFor(t, c, "a", req)

	f.requests = nil

	collectFor(t, c, "a", req)
	require.Empty(t, f.requests)

	req.Causes = []string{"s0050"}
	collectFor(t, c, "a", req)
	require.Len(t, f.requests, 3)
	require.Zero(t, f.requests[0].GetAfter())
}

func TestAttributesAreReadOnlySinceTheRequestedTime(t *testing.T) {
	f, c := newFakeStores()
	f.write(1, spans, traces)
	f.write(11, spans, traces)

	s := collectFor(t, c, "a", Request{Range: windows(0, 12), AttributesSince: window(6)})
	require.Equal(t, window(6), s.AttributesSince)
	require.Empty(t, s.Traces[0].Spans[0].Attributes)
	require.NotEmpty(t, s.Traces[1].Spans[0].Attributes)
}

func TestNeighborhoodHasOnlyTheTracesOfEntriesThatReachTheHarm(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100)
	f.roots = map[int64]string{int64(window(1)): "s0096", int64(window(2)): "s0092", int64(window(3)): "no entry"}

	for w := 1; w <= 3; w++ {
		f.write(w, spans, traces)
	}

	req := Request{Range: windows(0, ledgerWindows), Causes: []string{"s0002"}}
	earlier := collectFor(t, c, "a", req)
	require.Len(t, earlier.Traces, 1)

	req.Causes = []string{"s0098"}
	req.AttributesSince = AllTraces

	var roots []string

	for _, trace := range collectFor(t, c, "a", req).Traces {
		require.NotEmpty(t, trace.Spans[0].Attributes)
		roots = append(roots, trace.Spans[0].Entity)
	}

	require.Equal(t, []string{"s0096", "no entry"}, roots)
	require.Empty(t, earlier.Traces[0].Spans[0].Attributes, "an earlier snapshot is not modified")
}

func TestSecondFaultFindsTheSpansOfSummarizedTraces(t *testing.T) {
	newStores := func() (*fakeStores, *Collector) {
		f, c := newFakeStores()
		f.setChains(100)
		f.roots = map[int64]string{int64(window(1)): "s0096", int64(window(2)): "s0092"}
		f.children = 100

		for w := 1; w <= 2; w++ {
			f.write(w, spans, traces, logs)
		}
		return f, c
	}

	first := Request{Range: windows(0, ledgerWindows), Causes: []string{"s0002"}}
	harmed := Request{Range: first.Range, Causes: []string{"s0098"}}

	_, fresh := newStores()
	want := collectFor(t, fresh, "a", harmed).Traces
	require.Len(t, want[0].Spans, 101)

	for _, gainsSpan := range []bool{false, true} {
		f, c := newStores()
		collectFor(t, c, "a", first)

		entry := c.cache.get(cacheKey{"a", strataKind, window(0)})
		for _, trace := range entry.value.(stratum).traces {
			require.Len(t, trace.Spans, 1)
		}

		if gainsSpan {
			f.children++
			require.Len(t, collectFor(t, c, "a", harmed).Traces[0].Spans, 102)
		} else {
			require.Equal(t, want, collectFor(t, c, "a", harmed).Traces)
		}
	}
}

// newTracedSystem returns the stores of n services. The entry s0000 has a trace in each window.
func newTracedSystem(n int) (*fakeStores, *Collector) {
	f, c := newFakeStores()
	f.setChains(n)
	f.roots = map[int64]string{}

	for w := 1; w <= ledgerWindows; w++ {
		f.roots[int64(window(w))] = "s0000"
		f.write(w, spans, traces)
	}
	return f, c
}

func TestHealthyLargeSystemReadsNoTracesAndHoldsNothing(t *testing.T) {
	f, c := newTracedSystem(100)

	require.NotEmpty(t, collectFor(t, c, "a", liveRequest()).Entries)

	_, err := c.Ledger(tenant.NewContext(t.Context(), "a"), liveRequest())
	require.NoError(t, err)
	require.Zero(t, f.strata)
	require.Zero(t, c.CacheBytes())

	require.NotEmpty(t, collectFor(t, c, "a", liveRequest("s0001")).Traces)
	require.Positive(t, c.CacheBytes())
}

func TestFirstDiagnosisOfLargeSystemDefersEarlierTraces(t *testing.T) {
	_, c := newTracedSystem(100)

	firstTrace := func(attributesSince evidence.Time) evidence.Time {
		req := liveRequest("s0001")
		req.AttributesSince = attributesSince

		return collectFor(t, c, "a", req).Traces[0].Start
	}

	require.Equal(t, window(151), firstTrace(window(150)))

	whole := firstTrace(AllTraces)
	require.Less(t, whole, liveRequest().Range.Start)
	require.Equal(t, whole, firstTrace(window(150)), "cached traces are used")
}

func TestLargeSystemHasTracesOfRecentHistoryAndOfBaselines(t *testing.T) {
	// The read starts at window 60, and the history of the fake adds a minute.
	req := Request{Range: windows(118, ledgerWindows), Causes: []string{"s0001"}, Baselines: []evidence.Range{windows(10, 12)}}

	_, c := newTracedSystem(100)
	sampled := collectFor(t, c, "a", req).Traces

	require.Equal(t, window(11), sampled[0].Start)
	require.Equal(t, window(59), sampled[2].Start)
}

func TestOnlyTheMetricsOfDetectorsAreRead(t *testing.T) {
	f, c := newFakeStores()
	f.metrics = []*evidencev1.Metric{
		{Name: "app.widgets", AttributeKeys: []string{"shard"}},
		{Name: "app.payments", AttributeKeys: []string{"status"}},
		{Name: "container.cpu.usage"},
		{Name: "system.cpu.time"},
		{Name: "system.network.io"},
		{Name: "otel.sdk.exporter.span.exported"},
	}

	collectFor(t, c, "a", liveRequest())
	require.Equal(t, []string{"up", "app.payments", "container.cpu.usage", "otel.sdk.exporter.span.exported"}, f.requests[1].GetHealthMetrics())
}
