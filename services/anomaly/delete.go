package anomaly

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// deleteMetrics removes the series of the context's tenant, and the state that detection has derived
// from them, from memory and disk. After an error, call it again.
func (s *Service) deleteMetrics(ctx context.Context) error {
	// The deletion is a write, so replicas apply it in the order of their log. It is its own source, so
	// that no sequence has to be stored.
	request := &anomalyv1.AddIncrementsRequest{Source: "deletion-" + rand.Text(), Sequence: 1, DeleteSeries: true}
	if err := s.ingester.AddIncrements(ctx, request); err != nil {
		return err
	}

	name := tenant.FromContext(ctx)
	if err := errors.Join(s.deleteBaselines(name), s.loops.Reset(name)); err != nil {
		return err
	}

	if err := s.anomalies.Purge(ctx); err != nil || s.remote == nil {
		return err
	}

	return s.remote.Delete(ctx)
}

func (s *Service) deleteBaselines(tenant string) error {
	s.evaluateMu.Lock()
	defer s.evaluateMu.Unlock()

	return s.monitor.Delete(tenant)
}

// deleteQuotes removes the text of spans and logs from the alert loop of the context's tenant, and from
// the earlier checkpoints on disk.
func (s *Service) deleteQuotes(ctx context.Context) error {
	if err := s.loops.NoteDeleted(tenant.FromContext(ctx)); err != nil {
		return err
	}

	return s.anomalies.Purge(ctx)
}
