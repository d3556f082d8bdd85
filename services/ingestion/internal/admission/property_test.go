package admission_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

func TestMemoryInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := settings()
		cfg.Random = func() float64 { return rapid.Float64Range(0, 0.999).Draw(t, "random") }
		cfg.Limits.Tenants = map[string]admission.Limit{"t0": {Weight: 3}, "t1": {Weight: 0.1}}
		ctrl, now, open := newController(t, cfg), start, []*admission.Request{}
		holds := map[*admission.Request]int64{}

		for range rapid.IntRange(1, 100).Draw(t, "moves") {
			now = now.Add(time.Duration(rapid.IntRange(0, 2e9).Draw(t, "passed")))
			if len(open) == 0 || rapid.IntRange(0, 2).Draw(t, "move") == 0 {
				if r, verdict := ctrl.Begin(now, fmt.Sprint("t", rapid.IntRange(0, 4).Draw(t, "tenant")), otlp.SignalTraces); !verdict.Rejected() {
					open = append(open, &r)
				}
				continue
			}

			i := rapid.IntRange(0, len(open)-1).Draw(t, "request")
			r, before := open[i], ctrl.InFlightBytes()
			if rapid.Bool().Draw(t, "end") {
				r.End(now)
				require.Equal(t, before-holds[r], ctrl.InFlightBytes())
				delete(holds, r)

				open = append(open[:i], open[i+1:]...)
				continue
			}

			n := int64(rapid.IntRange(1, 300).Draw(t, "bytes"))
			if verdict := r.Reserve(now, n); verdict.Rejected() {
				require.GreaterOrEqual(t, verdict.Wait, 100*time.Millisecond)
				require.LessOrEqual(t, verdict.Wait, 30*time.Second)
				require.Equal(t, before, ctrl.InFlightBytes())
				continue
			}

			holds[r] += n
			require.Equal(t, before+n, ctrl.InFlightBytes())
			require.LessOrEqual(t, ctrl.InFlightBytes(), int64(1000))
			if ctrl.InFlightBytes() > 800 {
				u := usageAt(ctrl, now, r.Tenant())
				require.LessOrEqual(t, u.InFlightBytes, u.InFlightShareBytes, "only tenants within their share may use the reserve")
			}
		}

		for _, r := range open {
			r.End(now)
		}
		require.Zero(t, ctrl.InFlightBytes())
	})
}

func usageAt(ctrl *admission.Controller, now time.Time, tenant string) (found admission.Usage) {
	for _, u := range ctrl.Usage(now) {
		if u.Name == tenant {
			found = u
		}
	}
	return found
}

func TestConcurrentRequestsReleaseAllMemory(t *testing.T) {
	cfg := settings()
	cfg.Bytes, cfg.Random, cfg.Tenants = 1e5, rand.Float64, 4
	cfg.Limits.Default = admission.Limit{RequestsPerSecond: 1e9, ItemsPerSecond: 1e9}
	ctrl := newController(t, cfg)
	var wg sync.WaitGroup

	for i := range 8 {
		wg.Go(func() {
			for n := range 2000 {
				now := start.Add(time.Duration(n) * time.Millisecond)
				r, verdict := ctrl.Begin(now, fmt.Sprint("t", (i+n)%6), otlp.Signal(n%3))
				if verdict.Rejected() {
					continue
				}

				for k := range 4 {
					if r.Reserve(now, int64(1000*k)).Rejected() {
						break
					}
				}
				if !r.Charge(now, 10, 4000).Rejected() {
					r.Accept(10, 4000)
				}
				r.End(now)
				if n%500 == 0 {
					ctrl.Usage(now)
					ctrl.SetBacklog(otlp.SignalLogs, 0.9, 0)
				}
			}
		})
	}
	wg.Wait()
	require.Zero(t, ctrl.InFlightBytes())

	for _, u := range ctrl.Usage(start) {
		require.Zero(t, u.InFlightBytes)
	}
}
