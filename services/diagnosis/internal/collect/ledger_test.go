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
func liveRequest(harmed ...string) Request {
	return Request{Range: windows(ledgerWindows-60, ledgerWindows), CheckpointTime: window(ledgerWindows - 24), Services: harmed}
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

func TestLedgerOfHealthyServicesBeginsBeforeTheCheckpoint(t *testing.T) {
	tests := map[string]struct {
		checkpoint evidence.Time
		// The windows of an analysis and of the watch.
		windows, watched int
	}{
		"recent checkpoint": {checkpoint: window(ledgerWindows - 24), windows: 84, watched: 24},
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

func TestRequestOfAUserHasTheEarlierLedgerOfAllServices(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(8)

	req := liveRequest()
	req.IsAdHoc = true

	for _, e := range collectFor(t, c, "a", req).Entries {
		require.Len(t, e.Times, ledgerWindows)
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

	f.spanSeries = []*evidencev1.Series{{
		Resource: &evidencev1.Resource{ServiceId: "s0096"}, Signal: string(evidence.Requests),
		Times: []int64{int64(window(30))}, Values: []float64{4}, Counts: []float64{20},
	}}

	entries := collectFor(t, c, "a", liveRequest()).Entries
	require.Len(t, entries, 25)
	require.Len(t, entries[24].Times, 30)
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
