package export

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// slowTransport refuses connections until it is up and then takes one second per request.
type slowTransport struct {
	mu          sync.Mutex // guards the fields below
	up          bool
	inFlight    int
	maxInFlight int
	accepted    int
}

func (s *slowTransport) send(_ context.Context, p exportRequest, _ bool) outcome {
	s.mu.Lock()
	s.inFlight++
	s.maxInFlight = max(s.maxInFlight, s.inFlight)
	up := s.up
	s.mu.Unlock()
	if up && len(p.fragments) > 0 {
		<-time.After(time.Second)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
	if !up {
		return unreachable(errors.New("connection refused"))
	}
	if len(p.fragments) > 0 {
		s.accepted++
	}
	return outcome{result: resultAccepted}
}

func (s *slowTransport) close() error { return nil }

func TestRecoveringBackendGetsOneProbeRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := scriptedExporter(t, 1, []outcome{acceptOutcome})
		s := &slowTransport{}
		x.endpoints[0].transport = s
		x.cfg.Concurrency = 8
		whileRunning(t, x, func() {
			var all sync.WaitGroup
			for i := range 8 {
				all.Add(1)
				require.NoError(t, x.Push(t.Context(), handoff.Batch{Signal: traces, Items: 1, Payload: requestWithSpans(t, fmt.Sprint(i)), Done: all.Done}))
			}
			<-time.After(time.Minute)
			require.NotEqual(t, ingestionv1.BreakerState_BREAKER_STATE_CLOSED, x.Stats().Endpoints[0].Breaker)
			s.mu.Lock()
			s.up, s.maxInFlight = true, 0
			s.mu.Unlock()

			for !s.acceptedAtLeast(1) { // only one request may be in flight until the first succeeds
				<-time.After(time.Millisecond)
				s.mu.Lock()
				if s.accepted == 0 {
					require.LessOrEqual(t, s.maxInFlight, 1)
				}
				s.mu.Unlock()
			}
			all.Wait()
			require.Equal(t, ingestionv1.BreakerState_BREAKER_STATE_CLOSED, x.Stats().Endpoints[0].Breaker)
		})
	})
}

func (s *slowTransport) acceptedAtLeast(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted >= n
}

func TestConcurrentWorkersBalanceEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, backends := scriptedExporter(t, 1, []outcome{acceptOutcome}, []outcome{acceptOutcome}, []outcome{acceptOutcome})
		for _, e := range x.endpoints {
			e.Priority = 0
		}

		x.cfg.Concurrency = 8
		whileRunning(t, x, func() {
			var all sync.WaitGroup
			for i := range 300 {
				all.Add(1)
				require.NoError(t, x.Push(t.Context(), handoff.Batch{Signal: traces, Items: 1, Payload: requestWithSpans(t, fmt.Sprint(i)), Done: all.Done}))
			}
			all.Wait()

			for _, b := range backends {
				require.Len(t, b.calls, 100)
			}
		})
	})
}
