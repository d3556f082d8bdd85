// Package sender queues log records and exports them with OTLP, in order.
package sender

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/kube"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

const (
	// maxQueueBytes limits the encoded records that wait for the endpoint.
	maxQueueBytes = 8 << 20
	// maxQueueRecords is the capacity of the queue, which only the smallest records reach.
	maxQueueRecords = 1 << 14
	// quietPeriod is the time without failures after which a failure is logged again.
	quietPeriod = 2 * time.Minute
)

// Sender is safe for concurrent use.
type Sender struct {
	exporter *export.Exporter
	resource *resourcepb.Resource
	log      *slog.Logger

	queue       chan []byte
	queuedBytes atomic.Int64
	dropped     atomic.Int64
	lastFailure atomic.Int64 // Unix nanoseconds
}

// New returns a Sender without connecting. cluster is the k8s.cluster.name of all records, and may be empty.
func New(endpoint export.Endpoint, cluster string, log *slog.Logger) (*Sender, error) {
	s := &Sender{resource: &resourcepb.Resource{}, log: log, queue: make(chan []byte, maxQueueRecords)}
	s.resource.Attributes = []*commonpb.KeyValue{{Key: "service.name", Value: stringValue(kube.WatcherService)}}

	if cluster != "" {
		s.resource.Attributes = append(s.resource.Attributes, &commonpb.KeyValue{Key: "k8s.cluster.name", Value: stringValue(cluster)})
	}

	var err error
	s.exporter, err = export.New(export.Config{
		Name: "watcher", Signal: handoffv1.Signal_SIGNAL_LOGS, Endpoints: []export.Endpoint{endpoint}, Concurrency: 1,
		Retry: export.RetryConfig{Initial: 500 * time.Millisecond, Max: 5 * time.Second},
	}, export.Deps{Now: time.Now, Rand: rand.Float64, OnFault: s.onFault})
	if err != nil {
		return nil, fmt.Errorf("create OTLP exporter: %w", err)
	}
	return s, nil
}

func (s *Sender) onFault(f export.Fault) {
	s.dropped.Add(int64(f.Items))

	now := time.Now()
	if last := s.lastFailure.Swap(now.UnixNano()); now.Sub(time.Unix(0, last)) > quietPeriod {
		s.log.Warn("failed to export records", "error", f.Message)
	}
}

// Send queues a record without blocking. It drops the record if the queue is full.
func (s *Sender) Send(r *logspb.LogRecord) {
	// LogsData has the same encoding as an export request.
	request, err := proto.Marshal(&logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{
		{Resource: s.resource, ScopeLogs: []*logspb.ScopeLogs{{LogRecords: []*logspb.LogRecord{r}}}},
	}})
	if err != nil || s.queuedBytes.Load() >= maxQueueBytes {
		s.dropped.Add(1)
		return
	}

	select {
	case s.queue <- request:
		s.queuedBytes.Add(int64(len(request)))
	default:
		s.dropped.Add(1)
	}
}

// Dropped returns the number of records that did not fit in the queue or that the endpoint rejected.
func (s *Sender) Dropped() int64 { return s.dropped.Load() }

// Run exports records until ctx is done, and then abandons the queue.
func (s *Sender) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)

	var pushing sync.WaitGroup
	defer pushing.Wait()
	defer cancel()

	pushing.Go(func() { s.push(ctx) })
	return s.exporter.Run(ctx)
}

func (s *Sender) push(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case request := <-s.queue:
			s.queuedBytes.Add(-int64(len(request)))

			batch := handoff.Batch{Signal: handoffv1.Signal_SIGNAL_LOGS, Items: 1, Payload: request, Done: func() {}}
			if err := s.exporter.Push(ctx, batch); err != nil {
				return // the exporter has stopped
			}
		}
	}
}

// EventRecord returns the record of an event, with the attributes of the Collector's k8sevents receiver.
func EventRecord(o *object.Object) *logspb.LogRecord {
	e := o.Event
	r := &logspb.LogRecord{
		TimeUnixNano: uint64(e.Last.UnixNano()), Body: stringValue(e.Message),
		SeverityNumber: logspb.SeverityNumber_SEVERITY_NUMBER_INFO, SeverityText: "Normal",
		Attributes: []*commonpb.KeyValue{{Key: "k8s.event.count", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: e.Count}}}},
	}
	if e.Warning {
		r.SeverityNumber = logspb.SeverityNumber_SEVERITY_NUMBER_WARN
		r.SeverityText = "Warning"
	}

	for _, a := range [][2]string{
		{"k8s.event.reason", e.Reason},
		{"k8s.event.name", o.Name},
		{"k8s.event.uid", o.UID},
		{"k8s.namespace.name", e.Regarding.Namespace},
		{"k8s.object.kind", e.Regarding.Kind},
		{"k8s.object.name", e.Regarding.Name},
		{"k8s.object.fieldpath", e.FieldPath},
	} {
		if a[1] != "" {
			r.Attributes = append(r.Attributes, &commonpb.KeyValue{Key: a[0], Value: stringValue(a[1])})
		}
	}
	return r
}

func stringValue(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}
