package partition

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/balance"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

var errNotServing = errors.New("instance is not serving")

// member is an instance that is discovered or owns partitions.
type member struct {
	address   string
	conn      grpc.ClientConnInterface
	closeConn func() error
	stopWatch context.CancelFunc

	mu     sync.Mutex // guards the fields below
	health balance.Health
	probed bool
	err    error // result of the last probe
}

// watch probes the member until ctx is done, reporting health changes and each failed probe,
// with the number of consecutive probes that had no response.
func (m *member) watch(ctx context.Context, s balance.HealthSettings, onChange func(healthy bool), onFailure func(err error, unanswered int)) {
	unanswered := 0
	for range ctxtime.TicksFromNow(ctx, s.Interval) {
		err := m.probe(ctx, s.Timeout)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		before := m.health.Unhealthy
		m.health, m.err = m.health.AfterProbe(err == nil, time.Now(), s), err
		m.probed = true
		unhealthy := m.health.Unhealthy
		m.mu.Unlock()
		if unanswered++; err == nil || errors.Is(err, errNotServing) {
			unanswered = 0
		}
		if err != nil {
			onFailure(err, unanswered)
		}
		if unhealthy != before {
			onChange(!unhealthy)
		}
	}
}

// probe performs a gRPC health check. A server without the health service counts as healthy.
func (m *member) probe(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	r, err := healthv1.NewHealthClient(m.conn).Check(ctx, &healthv1.HealthCheckRequest{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return nil
	case err != nil:
		return errors.New(status.Convert(err).Message())
	case r.GetStatus() != healthv1.HealthCheckResponse_SERVING:
		return fmt.Errorf("%w: health status is %v", errNotServing, r.GetStatus())
	}
	return nil
}

// sendHeartbeats exchanges assignments with the member until ctx is done, as soon as the assignment
// changes and at each interval. While delayed returns true, it omits the periodic heartbeats, so that
// the member does not decide traces. Errors are ignored, because probes report them.
func (m *member) sendHeartbeats(ctx context.Context, sender string, latest *latestAssignment, delayed func() bool, s balance.HealthSettings) {
	tick := time.NewTicker(s.Interval)
	defer tick.Stop()
	var sent *handoffv1.Assignment
	for ctx.Err() == nil {
		current, changed := latest.get()
		if current != sent || !delayed() {
			callCtx, cancel := context.WithTimeout(ctx, s.Timeout)
			r, err := handoffv1.NewPartitionServiceClient(m.conn).Heartbeat(callCtx, &handoffv1.HeartbeatRequest{Sender: sender, Assignment: current})
			cancel()
			if err == nil {
				sent = current
				latest.update(r.GetAssignment())
			}
		}

		select {
		case <-tick.C:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (m *member) state() (health balance.Health, probed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.health, m.probed, m.err
}
