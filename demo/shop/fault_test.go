package shop

import (
	"encoding/hex"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Latency assertions use lower bounds and differences between services. A loaded machine slows
// every service down, so absolute upper bounds would be flaky.

func TestSlowLeafDelaysCallers(t *testing.T) {
	r := runShop(t, SlowLeaf, 15)

	require.Greater(t, median(r.where(servedBy("stock-db"))), slowLeafDelay/2)
	require.Greater(t, median(r.where(servedBy("stock"))), slowLeafDelay/2, "callers must be delayed")
	require.Less(t, median(r.where(servedBy("search"))), median(r.where(servedBy("stock-db")))-slowLeafDelay/2, "unrelated services must not be delayed")
	require.Empty(t, r.where(span.failed))
}

func TestFailingServicePropagatesErrors(t *testing.T) {
	r := runShop(t, FailingService, 40)

	own := r.where(servedBy("payment"))
	failed := slices.DeleteFunc(slices.Clone(own), func(s span) bool { return !s.failed() })
	require.InDelta(t, failureRatio, fraction(failed, own), 0.35, "tolerance exceeds four standard deviations")

	logged := map[string]bool{}
	for _, l := range r.logs {
		if l.SeverityText == "ERROR" {
			logged[hex.EncodeToString(l.SpanId)] = true
		}
	}

	traceFails := map[string]bool{}
	for _, s := range failed {
		require.NotEmpty(t, s.Events)
		require.Equal(t, "exception", s.Events[0].Name)
		require.True(t, logged[s.id()], "missing error log for the span")
		traceFails[s.trace()] = true
	}

	for _, s := range r.where(func(s span) bool { return s.isServer() && (s.service == "checkout" || s.service == storefront) }) {
		require.Equal(t, traceFails[s.trace()], s.failed(), "%s fails when payment does", s.service)
	}
	require.Empty(t, r.where(func(s span) bool { return s.failed() && (s.service == "stock" || s.service == "pricing") }))
}

func TestOneCustomerFailsOnlyItsRequests(t *testing.T) {
	r := runShop(t, OneCustomer, 40)

	served := r.where(servedBy("payment"))
	require.NotEmpty(t, served)

	for _, s := range served {
		customer := attributeMap(s.Attributes)["customer.id"]
		require.NotEmpty(t, customer)
		require.Equal(t, customer == faultyCustomer, s.failed(), customer)
	}
}

func TestSaturationRaisesLatencyAndCPU(t *testing.T) {
	r := runShop(t, Saturation, 15)

	require.Greater(t, median(r.where(servedBy("pricing"))), hogDuration)
	require.Less(t, median(r.where(servedBy("search"))), median(r.where(servedBy("pricing")))-hogDuration)
	// Utilization is averaged over a period that includes startup and shutdown.
	require.Greater(t, utilization(r, "pricing"), 0.6)
	require.Less(t, utilization(r, "search"), 0.6)
}

func TestLostContextSplitsTraces(t *testing.T) {
	r := runShop(t, LostContext, 20)

	roots := map[string]bool{}
	for _, s := range r.where(func(s span) bool { return len(s.ParentSpanId) == 0 }) {
		roots[s.service] = true
	}
	require.Equal(t, map[string]bool{storefront: true, "cart": true, "pricing": true, "stock": true, "payment": true, "shipping": true}, roots,
		"only the storefront and checkout's callees start traces")

	for _, s := range r.where(placesOrder) {
		require.NotEmpty(t, s.ParentSpanId, "incoming context must be preserved")
	}
}

func TestRetryStormMultipliesCalls(t *testing.T) {
	r := runShop(t, RetryStorm, 20)

	perRequest := func(service string) float64 {
		received := r.where(servedBy(service))
		sent := r.where(func(s span) bool { return s.service == service && s.isClient() })
		return float64(len(sent)) / float64(len(received))
	}
	require.Greater(t, perRequest("cart"), 3.0)
	require.InDelta(t, 1, perRequest("payment"), 0.01)
	require.Empty(t, r.where(func(s span) bool { return s.failed() && s.isServer() }), "the final attempt must succeed")
}

func TestFaultInjectionAtRuntime(t *testing.T) {
	r := listen(t, "127.0.0.1:0")
	s, stop := start(t, testConfig(r.address, ""))
	fails := func(s span) bool { return s.service == "shipping" && s.failed() }

	require.Equal(t, http.StatusOK, requestStatus(t, http.MethodPut, s.ControlURL()+"/faults/failing-service?target=shipping"))
	r.wait(t, func(r *receiver) bool { return len(r.where(fails)) > 0 })
	require.Equal(t, http.StatusOK, requestStatus(t, http.MethodDelete, s.ControlURL()+"/faults/failing-service"))

	off := uint64(time.Now().UnixNano())
	r.wait(t, func(r *receiver) bool {
		return len(r.where(func(s span) bool { return s.service == "shipping" && s.StartTimeUnixNano > off })) > 10
	})
	stop()

	for _, s := range r.where(span.failed) {
		require.Equal(t, "shipping", s.service, "consumer errors must not propagate to producers")
		require.LessOrEqual(t, s.StartTimeUnixNano, off)
	}
}

func TestDefaultTargetsAreValid(t *testing.T) {
	for _, f := range Faults() {
		require.Contains(t, f.Targets, f.Target, f.Kind)
		target, err := resolveTarget(f.Kind, "")
		require.NoError(t, err)
		require.Equal(t, f.Target, target)
	}
}

func TestClientFaultsTargetOnlyCallers(t *testing.T) {
	for kind, want := range map[Kind][]string{
		LostContext: {"storefront", "catalog", "cart", "checkout", "stock", "shipping"},
		RetryStorm:  {"storefront", "catalog", "cart", "checkout", "stock"},
	} {
		i := slices.IndexFunc(Faults(), func(f Fault) bool { return f.Kind == kind })
		require.Equal(t, want, Faults()[i].Targets, kind)
	}
}

func TestFaultSet(t *testing.T) {
	b := newFaultSet()
	_, active, changed := b.get(SlowLeaf)
	require.False(t, active)

	b.set(SlowLeaf, "search", time.Unix(1, 0))
	require.True(t, isClosed(changed))
	require.True(t, b.affects(SlowLeaf, "search"))
	require.False(t, b.affects(SlowLeaf, "stock-db"))
	require.False(t, b.affects(Saturation, "search"))

	b.set(SlowLeaf, "search", time.Unix(2, 0))
	o, _, changed := b.get(SlowLeaf)
	require.Equal(t, time.Unix(1, 0), o.since, "set must be idempotent")

	b.clear(SlowLeaf)
	require.True(t, isClosed(changed))
	require.False(t, b.affects(SlowLeaf, "search"))
}

func servedBy(service string) func(span) bool {
	return func(s span) bool { return s.service == service && s.isServer() }
}

func median(spans []span) time.Duration {
	durations := make([]time.Duration, len(spans))
	for i, s := range spans {
		durations[i] = s.duration()
	}
	slices.Sort(durations)
	return durations[len(durations)/2]
}

func fraction(part, all []span) float64 { return float64(len(part)) / float64(len(all)) }

func utilization(r *receiver, service string) float64 {
	return r.metrics[service]["process.cpu.utilization"].GetGauge().GetDataPoints()[0].GetAsDouble()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func hexOf(b []byte) string { return hex.EncodeToString(b) }
