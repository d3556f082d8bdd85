package ingest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// sink is a fake anomaly service that records the points it receives.
type sink struct {
	mu     sync.Mutex // guards points
	points []*anomalyv1.Point
}

func (s *sink) Observe(_ context.Context, in *anomalyv1.ObserveRequest, _ ...grpc.CallOption) (*anomalyv1.ObserveResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.points = append(s.points, in.GetPoints()...)
	return &anomalyv1.ObserveResponse{}, nil
}

func deps() Deps {
	return Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return received },
		Anomaly: &sink{},
	}
}

// payload returns an export request with one record per body.
func payload(t require.TestingT, service string, bodies ...string) []byte {
	var records []*otlplogsv1.LogRecord
	for i, b := range bodies {
		records = append(records, &otlplogsv1.LogRecord{TimeUnixNano: uint64(received.UnixNano()) + uint64(i), Body: text(b)})
	}
	return request(t, service, records...)
}

func request(t require.TestingT, service string, records ...*otlplogsv1.LogRecord) []byte {
	b, err := proto.Marshal(&collectorv1.ExportLogsServiceRequest{ResourceLogs: []*otlplogsv1.ResourceLogs{{
		Resource:  &resourcev1.Resource{Attributes: []*commonv1.KeyValue{{Key: "service.name", Value: text(service)}}},
		ScopeLogs: []*otlplogsv1.ScopeLogs{{LogRecords: records}},
	}}})
	require.NoError(t, err)
	return b
}

func batch(sender string, position uint64, p []byte, done func()) handoff.Batch {
	return handoff.Batch{Sender: sender, Position: position, Signal: handoffv1.Signal_SIGNAL_LOGS, ReceiveTime: received, Payload: p, Done: done}
}

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

// smallOptions makes segments and blocks hold only a few records.
var smallOptions = embedded.Options{SegmentBytes: 6000, BlockBytes: 1500, Log: slog.New(slog.DiscardHandler)}

func attribute(key, value string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{{Key: key, Value: text(value)}}
}

func testConfig() Config {
	return Config{Retention: 72 * time.Hour, Step: 5 * time.Second, MaxBytes: 4 << 30, MaxTemplates: 1000, MaxServices: 500, MaxTokens: 128, QueueSize: 64}
}

func counts(s *Ingester) map[string]uint64 {
	n := map[string]uint64{}
	for _, tmpl := range s.ListTemplates(func(*logsv1.LogTemplate) bool { return true }) {
		n[tmpl.GetService()] += tmpl.GetCount()
	}
	return n
}
