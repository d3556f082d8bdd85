// Package ingest passes OTLP metrics and increments to the metric store and then to anomaly detection.
package ingest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

// Metrics holds the instruments of a Writer.
type Metrics struct {
	Undecodable, Samples metric.Int64Counter
}

// Writer writes batches to a metric store. It is safe for concurrent use.
type Writer struct {
	Store   *metricstore.Store
	Metrics Metrics
	Log     *slog.Logger

	requests sync.Pool // of *metricdata.Request

	mu      sync.Mutex // guards written, and keeps evaluations in the order of the writes
	written metricstore.Written
}

// Write decodes a batch, stores it without syncing and stages its new points in m, which may be nil.
// It is idempotent. An undecodable payload is counted and is not an error, because a retry would
// fail too.
func (w *Writer) Write(ctx context.Context, b handoff.Batch, m *monitor.Monitor) error {
	req, ok := w.requests.Get().(*metricdata.Request)
	if !ok {
		req = new(metricdata.Request)
	}
	defer w.requests.Put(req)

	batch := metricstore.Batch{Metrics: req, Received: b.ReceiveTime, Sender: b.Sender, Position: b.Position}
	if err := req.Decode(b.Payload); err != nil {
		batch.Undecodable = b.Items
		w.Metrics.Undecodable.Add(ctx, 1)
		w.Log.Error("metrics batch dropped", "sender", b.Sender, "position", b.Position, "error", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if m != nil {
		batch.Written = &w.written
	}

	counts, err := w.Store.Write(tenant.NewContext(ctx, b.Tenant), batch)
	if err != nil {
		return fmt.Errorf("store %s/%d: %w", b.Sender, b.Position, err)
	}

	for outcome, n := range counts {
		w.Metrics.Samples.Add(ctx, int64(n), metric.WithAttributes(attribute.String("outcome", string(outcome))))
	}
	if m != nil {
		m.StageMetrics(b.Tenant, &w.written, b.ReceiveTime)
	}
	return nil
}

// Ingester applies the writes of a single instance. It is safe for concurrent use.
type Ingester struct {
	Writer    *Writer
	Monitor   *monitor.Monitor
	Anomalies *anomalystore.Store
}

// Push stores and evaluates a batch, which must have a tenant, and is idempotent.
func (in *Ingester) Push(ctx context.Context, b handoff.Batch) error {
	if err := in.Writer.Write(ctx, b, in.Monitor); err != nil {
		return err
	}
	if err := in.Anomalies.Flush(); err != nil {
		return fmt.Errorf("store anomalies of %s/%d: %w", b.Sender, b.Position, err)
	}
	in.Writer.Store.AfterSync(b.Done)
	return nil
}

// AddIncrements stores a request and the schedule of its evaluation durably, and is idempotent.
func (in *Ingester) AddIncrements(ctx context.Context, request *anomalyv1.AddIncrementsRequest) error {
	if err := in.Writer.Store.AddIncrements(ctx, request); err != nil {
		return err
	}
	if in.Monitor.StageIncrements(tenant.FromContext(ctx), request) {
		return in.Monitor.Save()
	}
	return nil
}
