package diagnosis

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

func TestLargeTenantIsAnalyzedRarelyUntilRequestsAreAnomalous(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(8, 99)})
	h.emptySeries = 10_000
	anomaly := func(name string, start float64) []*anomalyv1.Anomaly {
		return []*anomalyv1.Anomaly{{Series: &anomalyv1.Series{Name: name}, StartTime: timestamppb.New(at(start).UTC())}}
	}
	stream := func(from, to float64) (analyses int) {
		before := h.collected
		for step := from * 12; step < to*12; step++ {
			h.send(step/12, (step+1)/12)
		}
		return h.collected - before
	}
	h.anomalies = anomaly("container.cpu.usage", 4)
	require.Equal(t, 11, stream(0, 8), "one every 45 s")
	h.expectStates("HEALTHY", "HEALTHY")
	require.NotContains(t, h.log.String(), "falling behind")

	h.anomalies = anomaly("service.latency.p90", 8)
	require.Equal(t, 4, stream(8, 8.5), "one after 15 s, and from then on one every 5 s")
	h.expect("cart 8-8 OPEN")
	h.anomalies = []*anomalyv1.Anomaly{}
	require.Equal(t, 6, stream(8.5, 9), "the incident is open")
}

func TestFaultWithoutAnomalyIsFoundInLargeTenant(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(4, 99)})
	h.emptySeries = 10_000
	h.anomalies = []*anomalyv1.Anomaly{}
	for minute := 0.0; minute < 6; minute += 0.125 {
		h.send(minute, minute+0.125)
	}
	h.expect("cart 4-6 OPEN")
}

func TestOverloadSkipsNoTelemetry(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7)})
	h.collectErr = status.Error(codes.DeadlineExceeded, "overloaded")
	h.send(0, 20)
	h.run(5 * time.Minute)
	h.collectErr = nil
	h.run(time.Minute)
	h.expect("cart 5-7 RESOLVED")
}

// countScopes sends one window every 5 s, and returns the number of calls of Collect in each scope.
func (h *harness) countScopes(from, to float64) map[collect.Scope]int {
	h.scopes = nil

	for step := from * 12; step < to*12; step++ {
		h.send(step/12, (step+1)/12)
	}

	calls := map[collect.Scope]int{}
	for _, scope := range h.scopes {
		calls[scope]++
	}
	return calls
}

func newLargeHarness(t *testing.T, slow faults) *harness {
	h := newHarness(t, slow)
	h.emptySeries = 10_000
	h.anomalies = []*anomalyv1.Anomaly{}
	h.isLarge = true
	return h
}

func TestWorkFollowsHarm(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(3, 99)})
	h.hasLedger = true

	calls := h.countScopes(0, 3)
	require.Equal(t, 4, calls[collect.Overview], "one every 45 s")
	require.NotZero(t, calls[collect.Ledger])
	require.Zero(t, calls[collect.Neighborhood])
	h.expectStates("HEALTHY", "HEALTHY")

	h.countScopes(3, 3.25)
	h.expect()

	// The fourth slow window makes the harm significant.
	h.scopes = nil
	h.written = append(h.written, minutes(3.25, 3.25+1.0/12))
	h.run(time.Second)
	require.Equal(t, []collect.Scope{collect.Ledger, collect.Neighborhood}, h.scopes[:2])
	require.NotContains(t, h.scopes, collect.Overview)
	h.expect("cart 3-3 OPEN")

	calls = h.countScopes(3.25+1.0/12, 5)
	require.LessOrEqual(t, calls[collect.Overview], 3)
	require.GreaterOrEqual(t, calls[collect.Neighborhood], 20)
	h.expect("cart 3-5 OPEN")
	h.expectStates("DEGRADED", "HEALTHY")
}

func TestSecondFaultDoesNotWaitForOverview(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(3, 99), "mail": minutes(6, 99)})
	h.hasLedger = true

	h.countScopes(0, 6+1.0/12)
	h.expect("cart 3-6 OPEN")

	calls := h.countScopes(6+1.0/12, 6+5.0/12)
	require.Zero(t, calls[collect.Overview])
	h.expect("mail 6-6 OPEN", "cart 3-6 OPEN")
}

func TestOverviewFindsFaultOutsideTheLedger(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(2, 4)})
	h.countScopes(0, 3.5)
	h.expect("cart 2-4 OPEN")

	h.countScopes(3.5, 5)
	h.expect("cart 2-4 RESOLVED")
}

func TestAnalysisWaitsForMemory(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 99)})
	h.memory.ObserveHeap(990, 1000)

	h.send(0, 6)
	require.Zero(t, h.collected)
	h.expect()

	h.memory.ObserveHeap(800, 1000)
	h.run(5 * time.Second)
	h.expect("cart 5-6 OPEN")
}

// exhaustMemory makes the pressure critical during the calls of Collect that are too large, and counts them.
func (h *harness) exhaustMemory(isTooLarge func(collect.Request) bool) (attempts *int) {
	attempts = new(int)

	h.beforeCollect = func(ctx context.Context, req collect.Request) error {
		if isTooLarge(req) {
			*attempts++
			h.memory.ObserveHeap(990, 1000)
			h.memory.ObserveHeap(800, 1000)
		}
		return ctx.Err()
	}
	return attempts
}

func isAnalysis(req collect.Request) bool {
	return req.Scope == collect.Overview || req.Scope == collect.Neighborhood
}

func isFullAnalysis(req collect.Request) bool { return isAnalysis(req) && !req.Reduced }

func TestDiagnosisThatLacksMemoryIsReduced(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(3, 99)})
	h.hasLedger = true
	h.countScopes(0, 3)
	h.expectStates("HEALTHY", "HEALTHY")

	h.exhaustMemory(isFullAnalysis)
	h.countScopes(3, 3.5)
	h.expect("cart 3-4 OPEN")
	h.expectStates("UNKNOWN", "UNKNOWN")
	require.Contains(t, h.latest().String(), "more memory")

	h.beforeCollect = nil
	h.countScopes(3.5, 5)
	h.expect("cart 3-5 OPEN")
	h.expectStates("DEGRADED", "HEALTHY")
	require.NotContains(t, h.latest().String(), "more memory")
}

func TestHarmIsDiagnosedWhileOverviewsLackMemory(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(40, 42), "mail": minutes(50, 99)})
	h.hasLedger = true
	attempts := h.exhaustMemory(isFullAnalysis)

	h.send(0, 20)
	calls := h.countScopes(20, 40)
	require.Zero(t, calls[collect.Neighborhood])
	require.Less(t, *attempts, 20)
	require.Contains(t, h.log.String(), "for lack of memory")
	require.Greater(t, h.monitor.Delay(), 19*time.Minute)

	h.countScopes(40, 40.5)
	h.expect("cart 40-40 OPEN")

	h.countScopes(40.5, 50.5)
	h.expect("mail 50-50 OPEN", "cart 40-42 RESOLVED")
}

func TestPostponedRangeIsAnalyzedWhenMemorySuffices(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		h := newLargeHarness(t, faults{"cart": minutes(12, 14)})
		h.exhaustMemory(isFullAnalysis)
		started := h.now

		h.countScopes(0, 40)
		h.expect()
		require.False(t, h.monitor.AnalyzedTime(tenant.Default).After(started.Add(time.Minute)))

		h.beforeCollect = nil
		if restarts {
			h.crash()
		}

		h.countScopes(40, 50)
		h.expect("cart 12-14 RESOLVED")
		require.Less(t, h.monitor.Delay(), time.Minute)
	}
}

func TestInterruptedDiagnosisDoesNotWaitForOverview(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(3, 99)})
	h.hasLedger = true
	h.countScopes(0, 3)

	attempts := h.exhaustMemory(isAnalysis)
	h.countScopes(3, 4.5)
	require.Greater(t, *attempts, 5)
	require.Equal(t, 1, strings.Count(h.log.String(), "a diagnosis lacked memory"))
	h.expect()

	h.exhaustMemory(isFullAnalysis)
	h.countScopes(4.5, 4.75)
	h.expect("cart 3-5 OPEN")
}
