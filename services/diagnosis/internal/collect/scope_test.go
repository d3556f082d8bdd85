package collect

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const ledgerWindows = 60

func serviceID(n int) string { return fmt.Sprintf("s%04d", n) }

// setChains writes the ledger of n services. They form chains of four, the first of which is an entry. If failing
// is not negative, half of the requests fail in that service during the last ten windows.
func (f *fakeStores) setChains(n, failing int) {
	add := func(name string, from int, value float64, labels map[string]string) {
		s := &evidencev1.Series{Id: uint64(len(f.ledger)), Signal: string(evidence.Ledger), Name: name, Attributes: labels}

		for w := from; w <= ledgerWindows; w++ {
			s.Times = append(s.Times, int64(window(w)))
			s.Values = append(s.Values, value)
		}

		f.ledger = append(f.ledger, s)
	}

	for i := range n {
		entry := serviceID(i - i%4)
		if i%4 == 0 {
			add(spanseries.Entries, 1, 20, map[string]string{spanseries.Service: entry})
		} else {
			add(spanseries.ChargedCalls, 1, 20, map[string]string{
				spanseries.Service: entry, spanseries.Owner: serviceID(i), spanseries.Client: serviceID(i - 1), spanseries.Part: spanseries.PartTransit,
			})
		}

		if i == failing {
			add(spanseries.ChargedEntries, ledgerWindows-9, 10, map[string]string{
				spanseries.Service: entry, spanseries.Owner: serviceID(i), spanseries.Part: spanseries.PartSelf, spanseries.Outcome: spanseries.OutcomeFailed,
			})
		}
	}

	f.write(ledgerWindows, spans)
	f.watermark = int64(window(ledgerWindows))
}

func TestNeighborhoodDoesNotGrowWithTheSystem(t *testing.T) {
	for _, n := range []int{40, 200, 1000} {
		f, c := newFakeStores()
		f.setChains(n, n-2)

		s := collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows)})
		require.Len(t, s.Omitted, n-neighborhoodSize)
		require.Len(t, s.Entries, n/4)

		for i := n - 4; i < n; i++ {
			require.NotContains(t, s.Omitted, serviceID(i))
		}

		require.Len(t, f.requests[1].GetPeripheralServices(), neighborhoodSize-3)

		for _, in := range f.requests {
			require.Equal(t, s.Omitted, in.GetOmittedServices())
			require.Equal(t, []string{serviceID(n - 2), serviceID(n - 4), serviceID(n - 3), serviceID(n - 1)}, in.GetServices())
			require.False(t, in.GetSummarize())
		}
	}
}

func TestLedgerOfNeighborhoodDoesNotGrowWithTheSystem(t *testing.T) {
	for _, n := range []int{40, 200, 1000} {
		f, c := newFakeStores()
		f.setChains(n, n-2)

		whole := collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Scope: Overview})
		require.Zero(t, whole.OmittedAccounts)

		for _, req := range []Request{
			{Services: []string{serviceID(n - 4)}},
			{Causes: []string{serviceID(n - 2)}},
			{Causes: []string{"", serviceID(n - 2)}},
		} {
			f.ledgerSeries = 0
			req.Range = windows(0, ledgerWindows)

			s := collectFor(t, c, "a", req)
			require.LessOrEqual(t, f.ledgerSeries, 5)
			require.Equal(t, whole.Entries[n/4-1:], s.Entries)
			require.Equal(t, n-4, s.OmittedAccounts)

			faults := rca.Locate(s)
			require.Len(t, faults, 1)
			require.Equal(t, serviceID(n-2), faults[0].Owner)
			require.Len(t, s.Omitted, n-4)
		}
	}
}

func TestOwnerAddsTheOtherEntriesThatReachIt(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100, 98)

	shared := proto.CloneOf(f.ledger[98])
	shared.Id = 1000
	shared.Attributes[spanseries.Service] = "s0000"
	shared.Attributes[spanseries.Client] = "s0000"
	f.ledger = append(f.ledger, shared)

	collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Scope: Overview})

	s := collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Services: []string{"s0096"}})
	require.Len(t, s.Entries, 2)
	require.Equal(t, "s0000", s.Entries[0].Entity)
}

func TestEntryThatFollowsTheOverviewIsRead(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100, -1)
	collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Scope: Overview})

	f.ledger = nil
	f.setChains(104, 102)

	s := collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Services: []string{"s0100"}})
	require.Len(t, s.Entries, 1)
	require.Len(t, s.Omitted, 100)
}

func TestOmittedServices(t *testing.T) {
	tests := map[string]struct {
		services  int
		req       Request
		omitted   int
		summarize bool
	}{
		"without harm":      {services: 100, omitted: 100},
		"overview":          {services: 100, req: Request{Scope: Overview, Causes: []string{"s0099"}}, omitted: 100, summarize: true},
		"known cause":       {services: 100, req: Request{Causes: []string{"s0099"}}, omitted: 68},
		"reduced":           {services: 100, req: Request{Causes: []string{"s0099"}, Reduced: true}, omitted: 92},
		"a few, reduced":    {services: neighborhoodSize, req: Request{Causes: []string{"s0009"}, Reduced: true}, omitted: 24},
		"both":              {services: 100, req: Request{Scope: NeighborhoodAndOverview, Services: []string{"s0099"}}, omitted: 68, summarize: true},
		"one neighborhood":  {services: neighborhoodSize},
		"overview of a few": {services: neighborhoodSize, req: Request{Scope: Overview}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			f, c := newFakeStores()
			f.setChains(tt.services, -1)
			tt.req.Range = windows(0, ledgerWindows)

			require.Len(t, collectFor(t, c, "a", tt.req).Omitted, tt.omitted)
			require.Equal(t, tt.summarize, f.requests[0].GetSummarize())
		})
	}
}

func TestNewNeighborhoodIsReadWithItsHistory(t *testing.T) {
	f, c := newFakeStores()
	f.setChains(100, -1)

	req := Request{Range: windows(0, ledgerWindows), Causes: []string{"s0099"}}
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
	f.setChains(100, 98)
	f.roots = map[int64]string{int64(window(1)): "s0096", int64(window(2)): "s0092", int64(window(3)): "no entry"}

	for w := 1; w <= 3; w++ {
		f.write(w, spans, traces)
	}

	overview := collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), Scope: Overview})
	require.Len(t, overview.Traces, 3)

	var roots []string

	for _, trace := range collectFor(t, c, "a", Request{Range: windows(0, ledgerWindows), AttributesSince: AllTraces}).Traces {
		require.NotEmpty(t, trace.Spans[0].Attributes)
		roots = append(roots, trace.Spans[0].Entity)
	}

	require.Equal(t, []string{"s0096", "no entry"}, roots)
	require.Empty(t, overview.Traces[0].Spans[0].Attributes, "an earlier snapshot is not modified")
}
