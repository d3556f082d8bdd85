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

// member is a process that is known.
type member struct {
	address string
	conn    grpc.ClientConnInterface
	hangUp  func() error
	forget  context.CancelFunc // ends watch

	mu     sync.Mutex // guards what follows
	health balance.Health
	err    error // of the latest probe
}

// watch probes until ctx ends. turned is called when the health has changed, and failed for each probe that fails.
func (m *member) watch(ctx context.Context, s balance.HealthSettings, turned func(healthy bool), failed func(error)) {
	tick := time.NewTicker(s.Interval)
	defer tick.Stop()
	for {
		err := m.probe(ctx, s.Timeout)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		before := m.health.Ill
		m.health, m.err = m.health.Probed(err == nil, time.Now(), s), err
		ill := m.health.Ill
		m.mu.Unlock()
		if err != nil {
			failed(err)
		}
		if ill != before {
			turned(!ill)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// probe asks the process whether it serves. One that knows no such question is there.
func (m *member) probe(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, err := healthv1.NewHealthClient(m.conn).Check(ctx, &healthv1.HealthCheckRequest{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return nil
	case err != nil:
		return errors.New(status.Convert(err).Message())
	case r.GetStatus() != healthv1.HealthCheckResponse_SERVING:
		return fmt.Errorf("it says %v", r.GetStatus())
	}
	return nil
}

func (m *member) state() (balance.Health, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.health, m.err
}
