package admission_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

// newWorkload returns a controller with all limits set, and a function that runs one request and
// reports whether it was admitted.
func newWorkload(t require.TestingT) (*admission.Controller, func(now time.Time, tenant string) bool) {
	cfg := settings()
	cfg.Bytes, cfg.Random = 1<<28, rand.Float64
	cfg.Limits.Default = admission.Limit{RequestsPerSecond: 1e9, ItemsPerSecond: 1e12, BytesPerSecond: 1e15}
	ctrl := newController(t, cfg)
	return ctrl, func(now time.Time, tenant string) bool {
		r, verdict := ctrl.Begin(now, tenant, otlp.SignalTraces)
		if verdict.Rejected() || r.Reserve(now, 32<<10).Rejected() || r.Charge(now, 512, 30000).Rejected() {
			r.End(now)
			return false
		}
		r.Accept(512, 30000)
		r.End(now)
		return true
	}
}

func TestAdmissionDoesNotAllocate(t *testing.T) {
	ctrl, take := newWorkload(t)
	now := start
	require.Zero(t, testing.AllocsPerRun(100, func() {
		now = now.Add(time.Millisecond)
		require.True(t, take(now, "acme"))
	}))

	for _, signal := range []otlp.Signal{otlp.SignalTraces, otlp.SignalLogs, otlp.SignalMetrics} {
		ctrl.SetBacklog(signal, 1, 0)
	}
	require.Zero(t, testing.AllocsPerRun(100, func() {
		require.False(t, take(now, "acme"))
	}))
}

func BenchmarkAdmit(b *testing.B) {
	_, take := newWorkload(b)
	now := start
	b.ReportAllocs()

	for b.Loop() {
		now = now.Add(time.Microsecond)
		take(now, "acme")
	}
}

func BenchmarkAdmitParallel(b *testing.B) {
	_, take := newWorkload(b)
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		now := start
		for p.Next() {
			now = now.Add(time.Microsecond)
			take(now, "acme")
		}
	})
}

func BenchmarkReject(b *testing.B) {
	ctrl, take := newWorkload(b)
	take(start, "acme")
	ctrl.SetBacklog(otlp.SignalTraces, 1, 0)
	b.ReportAllocs()

	for b.Loop() {
		take(start, "acme")
	}
}
