package diagnosis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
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
	require.Equal(t, 6, stream(8, 8.5), "one every 5 s")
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
