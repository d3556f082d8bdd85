package anomaly

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/config/settings"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// harness runs a service in a temporary directory with a manual clock.
type harness struct {
	t     testing.TB
	cfg   Config
	deps  Deps
	clock atomic.Int64 // since begin
	*server
}

func newHarness(t testing.TB, change func(*Config)) *harness {
	r := &harness{t: t, cfg: settings.Defaults[Config]()}
	if change != nil {
		change(&r.cfg)
	}
	r.deps = Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Dir: t.TempDir(),
		Now: func() time.Time { return begin.Add(time.Duration(r.clock.Load())) },
	}
	r.open()
	t.Cleanup(r.close)
	return r
}

func (h *harness) open() {
	s, err := New(h.cfg, h.deps)
	require.NoError(h.t, err)
	h.server = &server{s: s}
}

// close closes the service if it is still open.
func (h *harness) close() {
	if h.s.stopped.CompareAndSwap(false, true) {
		require.NoError(h.t, h.s.close())
	}
}

// restart closes the service, advances the clock and reopens it.
func (h *harness) restart(pause time.Duration) {
	require.NoError(h.t, h.s.close())
	h.clock.Add(int64(pause))
	h.open()
}

// feed observes the values at 5 s intervals, advancing the clock.
func (h *harness) feed(name string, labels map[string]string, weight float64, values ...float64) {
	for _, v := range values {
		h.clock.Add(int64(5 * time.Second))
		out, err := h.Observe(h.t.Context(), &anomalyv1.ObserveRequest{Points: []*anomalyv1.Point{
			{Series: &anomalyv1.Series{Name: name, Labels: labels}, Time: timestamppb.New(h.deps.Now()), Value: v, Weight: weight},
		}})
		require.NoError(h.t, err)
		require.EqualValues(h.t, 1, out.GetAccepted())
	}
}

func (h *harness) list(in *anomalyv1.ListAnomaliesRequest) *anomalyv1.ListAnomaliesResponse {
	out, err := h.ListAnomalies(context.Background(), in)
	require.NoError(h.t, err)
	return out
}

func serviceLabels(service string) map[string]string { return map[string]string{"service": service} }

func repeat(v float64, n int) []float64 {
	out := make([]float64, n)
	for i := range out {
		out[i] = v
	}
	return out
}

func point(name string, labels map[string]string, at time.Time, value float64) *anomalyv1.Point {
	return &anomalyv1.Point{Series: &anomalyv1.Series{Name: name, Labels: labels}, Time: timestamppb.New(at), Value: value}
}
