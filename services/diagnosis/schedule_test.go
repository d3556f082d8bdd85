package diagnosis

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

func TestLargeTenantIsAnalyzedRarelyUntilRequestsAreAnomalous(t *testing.T) {
	t.Parallel()

	h := newHarness(t, faults{"cart": minutes(8, 99)})
	h.emptySeries = 10_000
	anomaly := func(name string, start float64) []*anomalyv1.Anomaly {
		return []*anomalyv1.Anomaly{{Series: &anomalyv1.Series{Name: name}, StartTime: timestamppb.New(at(start).UTC())}}
	}
	h.anomalies = anomaly("container.cpu.usage", 4)
	require.Equal(t, 11, h.countAnalyses(0, 8), "one every 45 s")
	h.expectStates("HEALTHY", "HEALTHY")
	require.NotContains(t, h.log.String(), "falling behind")

	h.anomalies = anomaly("service.latency.p90", 8)
	require.Equal(t, 5, h.countAnalyses(8, 8.5), "one after 15 s, which is repeated for the harmed service, and then one every 5 s")
	h.expect("cart 8-8 OPEN")
	h.anomalies = []*anomalyv1.Anomaly{}
	require.Equal(t, 6, h.countAnalyses(8.5, 9), "the incident is open")
}

func TestFaultWithoutAnomalyIsFoundInLargeTenant(t *testing.T) {
	t.Parallel()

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

// countAnalyses sends one window every 5 s, and returns the number of calls of Collect.
func (h *harness) countAnalyses(from, to float64) int {
	before := h.collected

	for step := from * 12; step < to*12; step++ {
		h.send(step/12, (step+1)/12)
	}

	return h.collected - before
}

func newLargeHarness(t *testing.T, slow faults) *harness {
	h := newHarness(t, slow)
	h.emptySeries = 10_000
	h.anomalies = []*anomalyv1.Anomaly{}
	h.hasLedger = true
	return h
}

func TestWorkFollowsHarm(t *testing.T) {
	t.Parallel()

	h := newLargeHarness(t, faults{"cart": minutes(3, 99)})

	require.Equal(t, 4, h.countAnalyses(0, 3), "one every 45 s")
	h.expectStates("HEALTHY", "HEALTHY")

	h.countAnalyses(3, 3.25)
	h.expect()

	// The fourth slow window makes the harm significant.
	before := h.collected
	h.written = append(h.written, minutes(3.25, 3.25+1.0/12))
	h.run(time.Second)
	h.expect("cart 3-3 OPEN")
	require.Equal(t, before+1, h.collected, "the first snapshot has the owner")

	require.Equal(t, 20, h.countAnalyses(3.25+1.0/12, 5), "one every 5 s")
	h.expect("cart 3-5 OPEN")
	h.expectStates("DEGRADED", "HEALTHY")
}

func TestSecondFaultIsFoundDuringTheFirst(t *testing.T) {
	t.Parallel()

	h := newLargeHarness(t, faults{"cart": minutes(3, 99), "mail": minutes(6, 99)})

	h.countAnalyses(0, 6+1.0/12)
	h.expect("cart 3-6 OPEN")

	h.countAnalyses(6+1.0/12, 6+5.0/12)
	h.expect("mail 6-6 OPEN", "cart 3-6 OPEN")
}

func TestOnlyHarmedServicesAreRequested(t *testing.T) {
	h := newLargeHarness(t, faults{"mail": minutes(3, 4)})

	var requested []string

	h.beforeCollect = func(_ context.Context, req collect.Request) error {
		requested = slices.Compact(slices.Sorted(slices.Values(req.Services)))
		return nil
	}

	h.countAnalyses(0, 3)
	require.Empty(t, requested)

	h.countAnalyses(3, 4)
	require.Equal(t, []string{"mail"}, requested)

	h.countAnalyses(4, 12)
	require.Empty(t, requested)
}

func TestIncompleteWindowsEnterNoCheckpoint(t *testing.T) {
	h := newHarness(t, nil)
	h.hasLedger = true

	checkpointAt := func(minute float64) evidence.Time {
		latest, err := h.checkpoints.For(tenant.Default, minutes(minute, minute))
		require.NoError(t, err)

		return latest.Time
	}

	h.countAnalyses(0, 5)

	before := checkpointAt(5)
	require.Greater(t, before, at(2))

	h.lacksWatermark = true
	h.countAnalyses(5, 7)
	require.Equal(t, before, checkpointAt(7))

	h.lacksWatermark = false
	h.countAnalyses(7, 8)
	require.Greater(t, checkpointAt(8), at(5))
}

func TestReplayOfLargeTenantFindsItsFaults(t *testing.T) {
	h := newLargeHarness(t, faults{"cart": minutes(12, 14), "mail": minutes(40, 44)})
	h.send(0, 60)
	h.run(time.Minute)
	h.expect("mail 40-44 RESOLVED", "cart 12-14 RESOLVED")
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

func TestAnalysisThatLacksMemoryIsRepeated(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(4, 6), "mail": minutes(11, 99)})
	h.hasLedger = true
	h.countAnalyses(0, 3)

	h.beforeCollect = func(ctx context.Context, _ collect.Request) error {
		h.memory.ObserveHeap(990, 1000)
		h.memory.ObserveHeap(800, 1000)

		return ctx.Err()
	}

	h.countAnalyses(3, 12)
	h.expect()
	require.Contains(t, h.log.String(), "an analysis lacked memory")

	h.beforeCollect = nil
	h.countAnalyses(12, 13)
	h.expect("mail 11-13 OPEN", "cart 4-6 RESOLVED")
}

// runConcurrently runs the monitor as the service does, until the test ends. It returns a function that sends one
// window every 5 s. The test must be in a synctest bubble.
func (h *harness) runConcurrently() (send func(from, to float64)) {
	var monitor sync.WaitGroup

	monitor.Go(func() { h.monitor.Run(h.t.Context()) })
	h.t.Cleanup(monitor.Wait)
	synctest.Wait()

	return func(from, to float64) {
		for step := from * 12; step < to*12; step++ {
			h.written = append(h.written, minutes(step/12, (step+1)/12))
			h.advanceClock(5 * time.Second)

			time.Sleep(time.Second)
			synctest.Wait()
		}
	}
}

func TestNewHarmDoesNotWaitForTheAnalysisOfAnotherTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, faults{"cart": minutes(3, 99)})
		h.hasLedger = true
		h.countAnalyses(0, 2.5)

		isBlocked := false
		h.otherWritten = []evidence.Range{minutes(0, 30)}
		h.beforeCollect = func(ctx context.Context, _ collect.Request) error {
			if tenant.FromContext(ctx) == "other" {
				isBlocked = true

				<-ctx.Done()
			}
			return ctx.Err()
		}

		send := h.runConcurrently()

		send(2.5, 3)
		require.True(t, isBlocked)

		send(3, 3.5)
		h.expect("cart 3-3 OPEN")
	})
}

func TestWritesDuringAnAnalysisAreAnalyzedAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, faults{"cart": minutes(3, 4)})
		h.countAnalyses(0, 2.5)

		release := make(chan struct{})
		h.beforeCollect = func(context.Context, collect.Request) error {
			<-release
			return nil
		}

		h.runConcurrently()(2.5, 6)
		lastWrite := h.now

		h.advanceClock(time.Minute)
		require.Less(t, h.monitor.AnalyzedTime(tenant.Default), lastWrite)

		close(release)
		synctest.Wait()

		h.advanceClock(time.Minute)
		time.Sleep(time.Second)
		synctest.Wait()

		h.expect("cart 3-4 RESOLVED")
	})
}
