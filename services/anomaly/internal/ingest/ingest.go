// Package ingest passes batches of OTLP metrics to anomaly detection and the metric store.
package ingest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/anomaly/internal/journal"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const journalTimeout = 10 * time.Second

// Metrics holds the instruments of a Writer and an Ingester.
type Metrics struct {
	Accepted, JournalDropped, Undecodable, Samples metric.Int64Counter
}

// Writer writes batches to a metric store. It is safe for concurrent use.
type Writer struct {
	Store   *metricstore.Store
	Metrics Metrics
	Log     *slog.Logger

	requests sync.Pool // of *metricdata.Request
}

// Write decodes a batch, passes it to evaluate and stores it without syncing. It is idempotent. An
// undecodable payload is counted and is not an error, because a retry would fail too.
func (w *Writer) Write(ctx context.Context, b handoff.Batch, evaluate func(*metricdata.Request) error) error {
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
	} else if err := evaluate(req); err != nil {
		return fmt.Errorf("evaluate %s/%d: %w", b.Sender, b.Position, err)
	}
	counts, err := w.Store.Write(tenant.NewContext(ctx, b.Tenant), batch)
	if err != nil {
		return fmt.Errorf("store %s/%d: %w", b.Sender, b.Position, err)
	}
	for outcome, n := range counts {
		w.Metrics.Samples.Add(ctx, int64(n), metric.WithAttributes(attribute.String("outcome", string(outcome))))
	}
	return nil
}

// Ingester is a handoff.Consumer of metrics. It is safe for concurrent use.
type Ingester struct {
	writer  *Writer
	monitor *monitor.Monitor
	journal *journal.Journal
}

// Open replays the journal into m and returns an Ingester that appends to it.
func Open(opts journal.Options, m *monitor.Monitor, store *metricstore.Store, metrics Metrics) (*Ingester, error) {
	req := new(metricdata.Request)
	j, err := journal.Open(opts, func(r journal.Record) error {
		if err := req.Decode(r.Payload); err != nil {
			return err
		}
		m.ReplayMetrics(r.Tenant, req, r.Received)
		return nil
	})
	if err != nil {
		return nil, err
	}
	m.FinishReplay()
	return &Ingester{writer: &Writer{Store: store, Metrics: metrics, Log: opts.Log}, monitor: m, journal: j}, nil
}

// Push evaluates and stores a batch, which must have a tenant, and is idempotent.
func (in *Ingester) Push(ctx context.Context, b handoff.Batch) error {
	if err := in.writer.Write(ctx, b, func(req *metricdata.Request) error { return in.evaluate(ctx, b, req) }); err != nil {
		return err
	}
	in.writer.Store.AfterSync(b.Done)
	return nil
}

// evaluate runs detection and journals the batch. A journal error only affects a restart, so it is
// logged rather than returned.
func (in *Ingester) evaluate(ctx context.Context, b handoff.Batch, req *metricdata.Request) error {
	accepted, err := in.monitor.AddMetrics(b.Tenant, req, b.ReceiveTime)
	if accepted == 0 {
		return err
	}
	in.writer.Metrics.Accepted.Add(ctx, int64(accepted))
	// A retry would find only duplicates, so cancellation must not skip the journal.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), journalTimeout)
	defer cancel()
	if err := in.journal.Append(ctx, journal.Record{Tenant: b.Tenant, Received: b.ReceiveTime, Payload: b.Payload}); err != nil {
		in.writer.Metrics.JournalDropped.Add(ctx, int64(accepted))
		in.writer.Log.Error("failed to journal points", "points", accepted, "error", err)
	}
	return err
}

// Close closes the journal.
func (in *Ingester) Close() error { return in.journal.Close() }
