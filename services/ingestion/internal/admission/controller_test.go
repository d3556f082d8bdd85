package admission_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

var start = time.Date(2026, 11, 25, 0, 0, 0, 0, time.UTC)

// settings returns a limit of 1000 bytes, with a pool of 800 and shedding from 640.
func settings() admission.Settings {
	return admission.Settings{
		Bytes: 1000, Reserve: 0.2, Threshold: 0.8, Tenants: 10, Burst: time.Second,
		Random: func() float64 { return 0 }, // shed whenever the probability is positive
	}
}

func newController(t require.TestingT, cfg admission.Settings) *admission.Controller {
	ctrl, err := admission.New(cfg)
	require.NoError(t, err)
	return ctrl
}

func begin(t require.TestingT, ctrl *admission.Controller, now time.Time, tenant string) *admission.Request {
	r, verdict := ctrl.Begin(now, tenant, otlp.SignalTraces)
	require.False(t, verdict.Rejected(), "%s", verdict)
	return &r
}

func usage(t require.TestingT, ctrl *admission.Controller, tenant string) admission.Usage {
	for _, u := range ctrl.Usage(start) {
		if u.Name == tenant {
			return u
		}
	}
	require.FailNow(t, "no tenant "+tenant)
	return admission.Usage{}
}

func limited(l admission.Limit) *admission.Controller {
	cfg := settings()
	cfg.Limits.Tenants = map[string]admission.Limit{"acme": l}
	ctrl, _ := admission.New(cfg)
	return ctrl
}

func TestSettingsValidation(t *testing.T) {
	_, err := admission.New(admission.Settings{Limits: admission.Limits{Default: admission.Limit{Weight: -1}, Tenants: map[string]admission.Limit{"a b": {}}}})
	require.EqualError(t, err, strings.Join([]string{
		"invalid admission settings: bytes must be at least 1, got 0",
		"reserve must be in (0, 1), got 0",
		"threshold must be in (0, 1), got 0",
		"tenants must be at least 1, got 0",
		"burst must be positive, got 0s",
		"random is required",
		"default.weight must not be negative, got -1",
		`tenants: name "a b" must be 1 to 64 characters of A-Z, a-z, 0-9, _, . and -, other than . and ..`,
	}, "\n"))
}

func TestRateLimitVerdict(t *testing.T) {
	for _, c := range []struct {
		limit        admission.Limit
		items, bytes int
		text         string
		wait         time.Duration
	}{
		{admission.Limit{RequestsPerSecond: 0.5}, 1, 1, "tenant acme: exceeded the limit of 0.5 requests per second; retry in 2s", 2 * time.Second},
		{admission.Limit{ItemsPerSecond: 100}, 60, 1, "tenant acme: 60 more items would exceed the limit of 100 items per second; retry in 200ms", 200 * time.Millisecond},
		{admission.Limit{BytesPerSecond: 1000}, 1, 1000, "tenant acme: 1000 more bytes would exceed the limit of 1000 bytes per second; retry in 1s", time.Second},
	} {
		ctrl := limited(c.limit)
		r := begin(t, ctrl, start, "acme")
		require.False(t, r.Charge(start, c.items, c.bytes).Rejected())
		r.End(start)
		again, verdict := ctrl.Begin(start, "acme", otlp.SignalTraces)
		if !verdict.Rejected() {
			verdict = again.Charge(start, c.items, c.bytes)
		}
		again.End(start)
		require.Equal(t, admission.Rate, verdict.Reason)
		require.Equal(t, c.text, verdict.String())
		require.Equal(t, c.wait, verdict.Wait)
		r = begin(t, ctrl, start.Add(verdict.Wait), "acme")
		require.False(t, r.Charge(start.Add(verdict.Wait), c.items, c.bytes).Rejected())
	}
}

func TestRetryableRejectionIsRefunded(t *testing.T) {
	limit := admission.Limit{RequestsPerSecond: 1, ItemsPerSecond: 10, BytesPerSecond: 100}
	rejections := map[string]func(*admission.Controller, *admission.Request){
		"items": func(ctrl *admission.Controller, r *admission.Request) {
			require.True(t, r.Charge(start, 11, 5).Rejected() || r.Charge(start, 1, 1).Rejected())
		},
		"memory": func(_ *admission.Controller, r *admission.Request) {
			require.Equal(t, admission.Overload, r.Reserve(start, 1001).Reason)
		},
		"WAL": func(_ *admission.Controller, r *admission.Request) {
			require.False(t, r.Charge(start, 10, 100).Rejected())
			r.Refund()
			r.Refund()
		},
	}
	for name, reject := range rejections {
		t.Run(name, func(t *testing.T) {
			ctrl := limited(limit)
			r := begin(t, ctrl, start, "acme")
			reject(ctrl, r)
			r.End(start)
			r = begin(t, ctrl, start, "acme")
			require.False(t, r.Charge(start, 10, 100).Rejected())
			r.End(start)
		})
	}
	t.Run("permanent rejection is charged", func(t *testing.T) {
		ctrl := limited(limit)
		r := begin(t, ctrl, start, "acme")
		r.Reject(admission.Malformed, 1)
		r.End(start)
		_, verdict := ctrl.Begin(start, "acme", otlp.SignalTraces)
		require.Equal(t, admission.Rate, verdict.Reason)
	})
}

func TestEndIsIdempotent(t *testing.T) {
	ctrl := newController(t, settings())
	a, b := begin(t, ctrl, start, "a"), begin(t, ctrl, start, "b")
	require.False(t, a.Reserve(start, 100).Rejected())
	require.False(t, b.Reserve(start, 50).Rejected())
	require.EqualValues(t, 150, ctrl.InFlightBytes())
	a.End(start)
	a.End(start)
	a.Accept(5, 5)
	a.Reject(admission.Rate, 5)
	a.Refund()
	require.EqualValues(t, 50, ctrl.InFlightBytes())
	require.Equal(t, "tenant : request has ended; retry in 1s", a.Reserve(start, 1).String())
	require.True(t, a.Charge(start, 1, 1).Rejected())
	require.Zero(t, usage(t, ctrl, "a").Accepted)
	b.End(start)
	require.Zero(t, ctrl.InFlightBytes())
}

func TestSingleTenantCannotUseReserve(t *testing.T) {
	cfg := settings()
	cfg.Random = func() float64 { return 0.999 }
	ctrl := newController(t, cfg)
	r := begin(t, ctrl, start, "noisy")
	require.False(t, r.Reserve(start, 799).Rejected())
	verdict := r.Reserve(start, 2)
	require.Equal(t, "tenant noisy: 801 in-flight bytes would exceed the tenant's share of 640; retry in 1.5s", verdict.String())
	quiet := begin(t, ctrl, start, "quiet")
	require.False(t, quiet.Reserve(start, 201).Rejected())
	verdict = quiet.Reserve(start, 1)
	require.Contains(t, verdict.String(), "tenant quiet: 1001 in-flight bytes would exceed the server limit of 1000")
}

func TestShedProbability(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, u := range []float64{0.5, 0.8, 0.85, 0.9, 0.95, 0.99} {
		cfg, neverShed := settings(), true
		cfg.Bytes = 1e6
		cfg.Random = func() float64 {
			if neverShed {
				return 0.999
			}
			return random.Float64()
		}
		ctrl := newController(t, cfg)
		require.False(t, begin(t, ctrl, start, "a").Reserve(start, int64(u*8e5)).Rejected())

		neverShed = false
		dropped := 0

		for range 10000 {
			next, verdict := ctrl.Begin(start, "a", otlp.SignalTraces)
			if verdict.Rejected() {
				dropped++
			}
			next.End(start)
		}
		require.InDelta(t, max(0, (u-0.8)/0.2), float64(dropped)/10000, 0.02, "u = %v", u)
	}
}

func TestBacklogShedsOnlyNoisyTenantAndSignal(t *testing.T) {
	ctrl := newController(t, settings())
	put := func(now time.Time, tenant string, size int) {
		r, verdict := ctrl.Begin(now, tenant, otlp.SignalLogs)
		require.False(t, verdict.Rejected())
		r.Accept(1, size)
		r.End(now)
	}
	put(start, "noisy", 1e6)
	put(start, "quiet", 1e3)
	now := start.Add(5 * time.Second)
	ctrl.SetBacklog(otlp.SignalLogs, 0.9, 0.05)
	_, verdict := ctrl.Begin(now, "noisy", otlp.SignalLogs)
	require.Equal(t, "tenant noisy: logs WAL is 90% full, above the threshold of 80%; retry in 2s", verdict.String())
	put(now, "quiet", 1e3)
	r, verdict := ctrl.Begin(now, "noisy", otlp.SignalTraces)
	require.False(t, verdict.Rejected(), "traces are unaffected")
	r.End(now)
	ctrl.SetBacklog(otlp.SignalLogs, 0.5, 0)
	put(now, "noisy", 1)
}

func TestBacklogShedsSingleTenant(t *testing.T) {
	ctrl := newController(t, settings())
	now := start
	for range 20 {
		r, verdict := ctrl.Begin(now, "only", otlp.SignalTraces)
		require.False(t, verdict.Rejected())
		r.Accept(10, 1000)
		r.End(now)
		now = now.Add(time.Second)
	}
	ctrl.SetBacklog(otlp.SignalTraces, 0.81, 0)
	_, verdict := ctrl.Begin(now, "only", otlp.SignalTraces)
	require.Equal(t, admission.Overload, verdict.Reason)
}

func TestParseReason(t *testing.T) {
	for _, name := range strings.Split("trace_id span_id parent_id utf8 depth count buckets value future_timestamp negative_delta malformed too_large "+
		"unsupported rate overload full draining not_stored deadline canceled", " ") {
		r, known := admission.ParseReason(name)
		require.True(t, known, name)
		require.Equal(t, name, r.String())
	}

	for _, name := range []string{"", "admitted", "bored"} {
		_, known := admission.ParseReason(name)
		require.False(t, known)
	}
}
