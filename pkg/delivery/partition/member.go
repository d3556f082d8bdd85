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

	"github.com/triflow/triflow/pkg/delivery/balance"
)

// member is a discovered instance.
type member struct {
	address   string
	conn      grpc.ClientConnInterface
	closeConn func() error
	stopWatch context.CancelFunc

	mu     sync.Mutex // guards the fields below
	health balance.Health
	err    error // result of the last probe
}

// watch probes the member until ctx is done, reporting health changes and each failed probe.
func (m *member) watch(ctx context.Context, s balance.HealthSettings, onChange func(healthy bool), onFailure func(error)) {
	tick := time.NewTicker(s.Interval)
	defer tick.Stop()
	for {
		err := m.probe(ctx, s.Timeout)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		before := m.health.Unhealthy
		m.health, m.err = m.health.AfterProbe(err == nil, time.Now(), s), err
		unhealthy := m.health.Unhealthy
		m.mu.Unlock()
		if err != nil {
			onFailure(err)
		}
		if unhealthy != before {
			onChange(!unhealthy)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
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
		return fmt.Errorf("health status is %v", r.GetStatus())
	}
	return nil
}

func (m *member) state() (balance.Health, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.health, m.err
}
