package assembly

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestSelfTimeExcludesCalls(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	parts := ShopTrace(1)
	WithError(parts[0].ScopeSpans[0].Spans[0], "failed")
	h.push(1, parts...)
	require.Equal(t, []string{"cart 1 20ms", "front true true 1 30ms"}, h.totals(spanseries.SelfTime, spanseries.Service, spanseries.Root, spanseries.OwnError))
}

func TestSpansAreWeightedByUpstreamSampling(t *testing.T) {
	for state, want := range map[string][]string{
		"ot=th:8":          {"600 1m0s", "600 12s", "1200"},
		"vendor=1,ot=th:4": {"400 40s", "400 8s", "267.19"},
		"ot=th:xyz":        {"300 30s", "300 6s"},
	} {
		h := newHarness(t)
		var parts []*tracev1.ResourceSpans

		for i := range uint64(300) {
			parts = append(parts, splitSpans(ShopTrace(i+1))...)
		}

		for _, r := range parts {
			r.ScopeSpans[0].Spans[0].TraceState = state
		}
		h.push(1, parts...)
		require.Contains(t, h.totals(spanseries.Spans, spanseries.SpanName), "GET / "+want[0])
		require.Equal(t, want[1:2], h.totals(spanseries.EdgeTransit))
		require.ElementsMatch(t, want[2:], h.totals(spanseries.RequestVariance))
		h.close()
	}
}

func TestSpansAreCountedInEventTime(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	endingAt := func(trace, end uint64) *tracev1.Span {
		s := NewSpan(trace, 1, 0, "GET", KindServer, 0, 0)
		s.StartTimeUnixNano, s.EndTimeUnixNano = 1, end
		return s
	}
	ahead := BaseTime().Add(9 * time.Minute)
	spans := ServiceSpans("cart", endingAt(1, 1e9+1), endingAt(2, uint64(ahead.UnixNano())), endingAt(3, 0),
		endingAt(4, uint64(BaseTime().Add(11*time.Minute).UnixNano())), endingAt(5, math.MaxUint64))
	h.push(1, spans)
	h.wait(3 * time.Second)
	h.crash()
	h.push(2, spans)
	require.Equal(t, []string{"2 1s"}, h.totals(spanseries.Spans), "a start in 1970 does not add decades")

	for _, window := range []int64{5000, ahead.UnixMilli()} {
		require.Contains(t, h.anomaly.values(), fmt.Sprintf(`default %s{service_id="cart"} @%d count`, spanseries.InstanceRequests, window))
	}
	require.Equal(t, map[string]uint64{"missing_end_time": 1, "future_timestamp": 2}, h.ledgerSnapshot(tenant.Default).GetUncounted())
	require.Empty(t, h.ledgerSnapshot("another").GetUncounted())
}

func TestProgressWaitsOnlyForDelivery(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.down, h.anomaly.down = true, true
	h.push(1, ShopTrace(1)[1]) // no root
	h.countOnce(t.Context())
	h.publishOnce(t.Context())
	require.NotNil(t, h.anomaly.progress.GetPendingReceiveTime())

	h.crash()
	h.anomaly.progress = nil
	h.publishOnce(t.Context())
	require.Nil(t, h.anomaly.progress, "the event times in the outbox are unknown")

	h.anomaly.down = false
	h.push(1, ShopTrace(1)[1])
	require.Equal(t, []string{"1 50ms"}, h.totals(spanseries.InstanceRequests))
	require.Nil(t, h.anomaly.progress.GetPendingReceiveTime())
}

// expireJournal advances the clock until no trace is remembered.
func (h *harness) expireJournal() {
	for range 4 {
		h.clock.advance(4 * time.Minute)
		h.publish()
	}
}

func TestAddressesAndPositionsOutliveTheJournal(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	parts := ShopTrace(1)
	httpCall(parts[0].ScopeSpans[0].Spans[1], "10.0.0.1", "200")
	h.push(1, parts...)
	h.publish()
	h.expireJournal()
	h.crash()
	h.push(1, parts...)
	h.push(2, ServiceSpans("front", httpCall(NewSpan(2, 1, 0, "GET", KindClient, 900_000, 900_005), "10.0.0.1", "")))
	require.Equal(t, []string{"cart postgresql@orders database 1 30ms", "front cart 1 70ms", "front cart true 1 5ms"}, h.edgeTotals(spanseries.EdgeClient))
}

func TestFullOutboxIsCounted(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.MaxJournalBytes = 1 << 20 })
	defer h.close()

	h.anomaly.down = true
	const traces = 600
	for i := range uint64(traces) {
		h.push(i+1, ShopTrace(i+1)...)
		h.countOnce(t.Context())
		h.publishOnce(t.Context())
	}
	require.Less(t, h.spanMetrics.Stats().OutboxBytes, int64(270_000))
	h.anomaly.down = false
	lost := h.ledgerSnapshot(tenant.Default).GetUncounted()["outbox_full"]
	require.Positive(t, lost)
	require.Regexp(t, fmt.Sprintf("^%d ", 4*traces-lost), h.totals(spanseries.Spans)[0])
}

func TestInstanceSlotsExpireInEventTime(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	request := func(n uint64, at int) {
		r := ServiceSpans("cart", NewSpan(n, 1, 0, "GET", KindServer, at, at+1))
		r.Resource.Attributes = append(r.Resource.Attributes, StringAttr("service.instance.id", fmt.Sprint("pod-", n)), StringAttr("service.version", "v1"))
		h.push(n, r)
	}
	for n := range uint64(130) {
		request(n+1, -3_600_000)
	}
	request(131, 0)

	totals := h.totals(spanseries.InstanceRequests, spanseries.Instance, spanseries.Version)
	require.Len(t, totals, 102)
	require.Subset(t, totals, []string{"other v1 30 30ms", "pod-131 v1 1 1ms"})
}

func TestLimitsAreFairAndKeepTotals(t *testing.T) {
	h := newHarness(t, func(c *Config) {
		c.tuning.spanMetrics = spancount.Limits{Services: 2, Operations: 500, Series: 2, Edges: 2, Accounts: 2}
	})
	defer h.close()

	position := uint64(0)
	for _, h.tenant = range []string{"first", "second"} {
		for i, service := range []string{"noisy", "noisy", "noisy", "noisy", "quiet", "third"} {
			position++
			h.push(position, ServiceSpans(service, httpCall(NewSpan(position, 1, 0, fmt.Sprint("x", i), KindClient, 0, 1), fmt.Sprint("x", i), "200")))
		}

		want := []string{"noisy other 2 2ms", "noisy x0 1 1ms", "noisy x1 1 1ms", "quiet x4 1 1ms"}
		require.ElementsMatch(t, append(want, "other other 1 1ms"), h.totals(spanseries.Spans, spanseries.Service, spanseries.SpanName))
		require.ElementsMatch(t, append(want, "other x5 1 1ms"), h.totals(spanseries.EdgeClient, spanseries.Client, spanseries.Server))
	}
}

func TestGrowingTraceIsCountedOnce(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	const batches, size = 100, 40 // enough to split the trace
	for position := range uint64(batches + 2) {
		var spans []*tracev1.Span
		for i := range uint64(size) {
			n := position%batches*size + i + 2
			spans = append(spans, dbCall(NewSpan(1, n, 1, "SELECT", KindClient, int(n), int(n)+1), "db"))
		}
		h.push(position+1, ServiceSpans("job", spans...))
		h.publish()
	}
	require.Equal(t, []string{"4000 4s"}, h.totals(spanseries.EdgeClient))
}

func TestLongRunningSpansAreLabeled(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1,
		ServiceSpans("front", NewSpan(1, 1, 0, "call", KindClient, 0, 3000), dbCall(NewSpan(2, 1, 0, "SELECT subscriptions", KindClient, 0, 3000), "db"),
			kafka(NewSpan(3, 1, 0, "fetch", KindClient, 0, 3000), "receive")),
		ServiceSpans("feed", NewSpan(1, 2, 1, "feed.Subscribe", KindServer, 0, 3000), NewSpan(4, 1, 0, "GET /slow", KindServer, 0, 2000)))
	require.Equal(t, []string{"feed true 1 3s", "front true 1 3s", "postgresql@db 1 3s"}, h.totals(spanseries.EdgeClient, spanseries.Server, spanseries.LongRunning))
	require.Equal(t, []string{"1 2s", "true 1 3s"}, h.totals(spanseries.InstanceRequests, spanseries.LongRunning))
}

func TestProbeIsExcludedWithItsCallsInAnyOrder(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", WithError(dbCall(NewSpan(1, 2, 1, "SELECT", KindClient, 0, 10), "db"), "refused")))
	require.Equal(t, []string{"true 1 10ms"}, h.totals(spanseries.EdgeClient, spanseries.Failed, spanseries.Excluded))
	h.push(2, ServiceSpans("front", WithError(NewSpan(1, 1, 0, "GET /readyz", KindServer, 0, 20), "")))
	require.Equal(t, []string{"true true 1 10ms"}, h.totals(spanseries.EdgeClient, spanseries.Failed, spanseries.Excluded))
	require.Equal(t, []string{"true true 1 20ms"}, h.totals(spanseries.InstanceRequests, spanseries.Failed, spanseries.Excluded))
}

func TestBusyTimeIsTheUnionOfRequests(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("cart", NewSpan(1, 1, 0, "GET", KindServer, 2500, 7500)))
	h.publish()
	h.crash()
	h.push(2, ServiceSpans("cart", NewSpan(2, 1, 0, "POST", KindServer, 5000, 10_000)))
	require.Equal(t, []string{"10", "GET 5", "POST 5"}, h.totals(spanseries.InFlight, spanseries.SpanName))
	require.Equal(t, []string{"7.5", "GET 5", "POST 5"}, h.totals(spanseries.Busy, spanseries.SpanName))
}

func TestBusyTrafficIsCountedOncePerWindow(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	var commits []int
	for second := range 7 {
		var spans []*tracev1.Span
		for i := range 1000 {
			spans = append(spans, NewSpan(uint64(1000*second+i+1), 1, 0, "GET", KindServer, 0, 1))
		}
		if second >= 5 {
			spans = spans[:10]
		}
		h.push(uint64(second+1), ServiceSpans("cart", spans...))
		before := h.spanMetrics.Stats().OutboxBytes
		h.countOnce(t.Context())
		if h.spanMetrics.Stats().OutboxBytes > before {
			commits = append(commits, second)
		}
		h.clock.advance(time.Second)
	}
	require.Equal(t, []int{4, 5, 6}, commits)
}

func TestSurgeIsCountedWithoutDelay(t *testing.T) {
	for name, c := range map[string]struct {
		// The numbers of requests per second: those that always fail, and those added by a fault.
		usuallyFailed, failed, slow int
		wantRounds                  int
	}{
		"healthy":          {wantRounds: 1},
		"constant errors":  {usuallyFailed: 5, wantRounds: 1},
		"first errors":     {failed: 3, wantRounds: 5},
		"many more errors": {usuallyFailed: 1, failed: 30, wantRounds: 5},
		"slow requests":    {slow: 3, wantRounds: 5},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			defer h.close()

			var position uint64
			push := func(total, failed, slow int) {
				position++
				var spans []*tracev1.Span
				for i := range total {
					s := NewSpan(1000*position+uint64(i), 1, 0, "GET", KindServer, 0, 1)
					switch {
					case i < failed:
						WithError(s, "failed")
					case i < failed+slow:
						s.EndTimeUnixNano += uint64(100 * time.Millisecond)
					}

					spans = append(spans, s)
				}
				h.push(position, ServiceSpans("cart", spans...))
			}

			for range 300 {
				push(10, c.usuallyFailed, 0)
				h.clock.advance(time.Second)
			}
			h.publish()
			<-h.spanMetrics.Commits()

			rounds := 0
			for range 5 {
				push(1000, c.usuallyFailed+c.failed, c.slow)
				h.countOnce(t.Context())
				h.clock.advance(time.Second)

				select {
				case <-h.spanMetrics.Commits():
					rounds++
				default:
				}
			}
			require.Equal(t, c.wantRounds, rounds)
		})
	}
}

// Each of 1,250 entry operations calls 16 services, which makes 33 accounts.
func TestThousandServicesFitTheDefaultLimits(t *testing.T) {
	const services, routes, entries, calls = 1000, 5, 1250, 16
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	service := func(i int) string { return fmt.Sprint("service-", i%services) }
	route := func(i int) string { return fmt.Sprint("GET /", i%routes) }
	for entry := range entries {
		trace := uint64(entry + 1)
		root := []*tracev1.Span{NewSpan(trace, 1, 0, route(entry), KindServer, 0, 1000)}

		var parts []*tracev1.ResourceSpans
		for call := range calls {
			n, start := uint64(2*call+2), 10*call
			callee := entries/routes + (entry*calls+call)%(services-entries/routes)
			root = append(root, NewSpan(trace, n, 1, "GET", KindClient, start, start+5))
			parts = append(parts, ServiceSpans(service(callee), NewSpan(trace, n+1, n, route(entry/50), KindServer, start+1, start+4)))
		}
		h.push(trace, append(parts, ServiceSpans(service(entry/routes), root...))...)
	}
	h.publish()

	owners := h.totals(spanseries.ChargedCalls, spanseries.Owner)
	require.Len(t, owners, services)
	require.Zero(t, h.spanMetrics.Stats().Overflow)

	ledger, err := h.anomaly.store.Ledger(t.Context())
	require.NoError(t, err)
	require.Zero(t, ledger.SpanIncrements[metricstore.SeriesLimit])
}

func TestDeletionErasesTheJournalOfOneTenant(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	failed := func(trace uint64) *tracev1.ResourceSpans {
		s := NewSpan(trace, 1, 0, "get", KindServer, 0, 10)
		s.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "the same error in both tenants"}

		return ServiceSpans("api", s)
	}

	for i, name := range []string{"globex", "acme"} {
		h.tenant = name
		h.push(uint64(i+1), failed(1))
		h.publish()
	}

	_, err := h.server.DeleteTraces(tenant.NewContext(t.Context(), "acme"), &assemblyv1.DeleteTracesRequest{Tenant: "acme"})
	require.NoError(t, err)

	h.push(3, failed(2))
	h.publish()
	h.crash()

	// Only the journal can recognize a repeated span.
	h.push(4, failed(2))
	require.Equal(t, []string{"2 20ms"}, h.totals(spanseries.Spans), "a trace after the deletion is remembered")

	h.tenant = "globex"
	h.push(5, failed(1))
	require.Equal(t, []string{"1 10ms"}, h.totals(spanseries.Spans), "the trace of another tenant is remembered")
}
