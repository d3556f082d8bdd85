package shop

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/demo/shop/internal/operation"
)

// simulatedShop returns a shop with only the pricing service and no network, for use with synctest.
func simulatedShop(t *testing.T) *Shop {
	t.Helper()

	s := &Shop{log: slog.New(slog.DiscardHandler), faults: newFaultSet()}
	conn, err := dial("127.0.0.1:1")
	require.NoError(t, err)

	discard := func(context.Context, func(context.Context) error) error { return nil }
	d := newDeployment(pricing(), environment{
		faults: s.faults, newExporters: func() (exporters, error) { return newExporters(t.Context(), conn, discard) },
	})
	state := operation.State{Version: d.version, Replicas: 1}
	require.NoError(t, d.update(operation.State{}, state))
	s.conn, s.deployments = conn, map[string]*deployment{d.name: d}
	s.services = operation.NewController(map[string]operation.State{d.name: state}, s.update)
	var load sync.WaitGroup
	load.Go(func() { s.saturate(t.Context()) })
	t.Cleanup(func() {
		load.Wait()
		s.release()
	})
	return s
}

// healthy reports whether 60 jobs succeed without delay, after one second for queues to drain.
func healthy(ctx context.Context, d *deployment) bool {
	var bad atomic.Bool
	var jobs sync.WaitGroup
	time.Sleep(time.Second) // advances the synctest clock

	for range 60 {
		time.Sleep(47 * time.Millisecond)
		jobs.Go(func() {
			d.dispatch(func(r *replica) {
				start := time.Now()
				if r.runSteps(ctx, []step{work{time.Millisecond}}, job{}) != nil || time.Since(start) > hogDuration {
					bad.Store(true)
				}
			})
		})
	}
	jobs.Wait()
	return !bad.Load()
}

func TestOnlyTheFittingOperationEndsAFault(t *testing.T) {
	operations := map[string]operation.Operation{"rollback": operation.Rollback, "restart": operation.Restart, "scale": operation.Scale(2)}
	for kind, fitting := range map[Kind]string{BadDeploy: "rollback", FailingService: "restart", Saturation: "scale", SlowLeaf: ""} {
		for name, op := range operations {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := simulatedShop(t)
					require.NoError(t, s.enable(kind, "pricing"))
					require.False(t, healthy(t.Context(), s.deployments["pricing"]))

					_, err := s.services.Do("pricing", op)
					require.Equal(t, name == "rollback" && kind != BadDeploy, err != nil, "error: %v", err)
					require.Equal(t, name == fitting, healthy(t.Context(), s.deployments["pricing"]))
					// The background load continues after scaling.
					require.Equal(t, name != fitting || kind == Saturation, s.faults.affects(kind, "pricing"))
				})
			})
		}
	}
}

func TestBadDeployUsesANewVersionEachTime(t *testing.T) {
	s := simulatedShop(t)
	for _, want := range []string{"2.5.0", "2.7.0"} {
		for range 2 {
			require.NoError(t, s.enable(BadDeploy, "pricing"))
			require.Equal(t, want, s.services.States()["pricing"].Version)
		}
		require.NoError(t, s.disable(BadDeploy))
		require.Equal(t, "2.4.0", s.services.States()["pricing"].Version)
	}
}

func TestRollbackReplacesInstanceWithoutLosingSpans(t *testing.T) {
	r := listen(t, "127.0.0.1:0")
	s, stop := start(t, testConfig(r.address, BadDeploy))
	r.wait(t, func(r *receiver) bool { return len(r.where(span.failed)) > 0 })
	require.Equal(t, http.StatusOK, requestStatus(t, http.MethodPost, s.ControlURL()+"/services/checkout/rollback"))

	rolledBack := uint64(time.Now().UnixNano())
	restored := func(s span) bool { return s.StartTimeUnixNano > rolledBack && s.resource["service.version"] == "3.2.1" }
	r.wait(t, func(r *receiver) bool { return len(r.where(restored)) > 20 })
	stop()

	failed := r.where(func(s span) bool { return placesOrder(s) && s.failed() })
	require.NotEmpty(t, failed)

	for _, s := range failed {
		require.Equal(t, "3.3.0", s.resource["service.version"])
		require.NotEqual(t, r.where(restored)[0].resource["service.instance.id"], s.resource["service.instance.id"])
	}

	calls := r.where(func(s span) bool { return s.isClient() && s.Name == "POST /orders/{id}" })
	require.Len(t, r.where(placesOrder), len(calls))
}
