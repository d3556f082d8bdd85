package anomaly

import (
	"context"
	"fmt"

	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Push implements handoff.Consumer. It evaluates and stores a batch of OTLP metrics synchronously
// and is idempotent. An undecodable payload is counted and acknowledged, because a retry would fail
// too. After Run returns, Push returns ErrStopped.
func (s *Service) Push(ctx context.Context, b handoff.Batch) error {
	if b.Signal != handoffv1.Signal_SIGNAL_METRICS {
		return handoff.Permanent(fmt.Errorf("push %s/%d: signal must be metrics, got %v", b.Sender, b.Position, b.Signal))
	}
	in := input{received: b.ReceiveTime, metrics: &collectorv1.ExportMetricsServiceRequest{}}
	if in.received.IsZero() {
		in.received = s.deps.Now()
	}
	request := pmetricotlp.NewExportRequest() // the Prometheus translator requires pdata
	err := proto.Unmarshal(b.Payload, in.metrics)
	if err == nil && request.UnmarshalProto(b.Payload) != nil {
		// pdata rejects a request with a single malformed ID, but ingestion has already accepted
		// it.
		var sanitized []byte
		if sanitized, err = sanitize(b.Payload); err == nil {
			request = pmetricotlp.NewExportRequest()
			err = request.UnmarshalProto(sanitized)
		}
	}
	if err != nil {
		s.metrics.undecodable.Add(ctx, 1)
		s.deps.Log.Error("metrics batch dropped", "sender", b.Sender, "position", b.Position, "error", err)
		b.Done()
		return nil
	}
	if _, err := s.ingest(ctx, in); err != nil {
		return fmt.Errorf("push %s/%d: %w", b.Sender, b.Position, err)
	}
	if _, err := s.writeTSDB(tenant.NewContext(ctx, b.Tenant), metricstore.Batch{Metrics: request.Metrics(), Received: in.received, Sender: b.Sender, Position: b.Position}); err != nil {
		return fmt.Errorf("push %s/%d: %w", b.Sender, b.Position, err)
	}
	b.Done()
	return nil
}
