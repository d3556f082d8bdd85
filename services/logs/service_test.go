package logs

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

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/ingest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// sink is a fake anomaly service that discards its input.
type sink struct{}

func (sink) AddIncrements(context.Context, *anomalyv1.AddIncrementsRequest, ...grpc.CallOption) (*anomalyv1.AddIncrementsResponse, error) {
	return &anomalyv1.AddIncrementsResponse{}, nil
}

func (sink) ReportAnomalies(context.Context, *anomalyv1.ReportAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ReportAnomaliesResponse, error) {
	return &anomalyv1.ReportAnomaliesResponse{}, nil
}

func (sink) ReportProgress(context.Context, *anomalyv1.ReportProgressRequest, ...grpc.CallOption) (*anomalyv1.ReportProgressResponse, error) {
	return &anomalyv1.ReportProgressResponse{}, nil
}

func deps(dir string) Deps {
	return Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return received },
		Dir: dir, Series: sink{}, Anomaly: sink{},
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

// start runs s until the test ends or stop is called.
func start(t *testing.T, s *Service) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()

	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return stop
}

func push(t *testing.T, s *Service, sender string, position uint64, p []byte) {
	t.Helper()

	done := make(chan struct{})
	require.NoError(t, s.Push(t.Context(), batch(sender, position, p, func() { close(done) })))
	<-done
}

func search(t *testing.T, s *Service, in *logsv1.SearchLogsRequest) []*logsv1.LogRecord {
	t.Helper()
	out, err := s.server.SearchLogs(t.Context(), in)
	require.NoError(t, err)
	return out.GetLogs()
}

func counts(t require.TestingT, s *Service) map[string]uint64 {
	out, err := s.server.ListTemplates(context.Background(), &logsv1.ListTemplatesRequest{PageSize: 1000})
	require.NoError(t, err)

	n := map[string]uint64{}
	for _, tmpl := range out.GetTemplates() {
		n[tmpl.GetService()] += tmpl.GetCount()
	}
	return n
}

func TestPushedRecordIsSearchable(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, payload(t, "cart", "added 3 items", "added 4 items", "boom"))
	logs := search(t, s, &logsv1.SearchLogsRequest{Service: "cart"})
	require.Len(t, logs, 3)
	require.Equal(t, "boom", logs[0].GetBody())
	require.Equal(t, logs[1].GetTemplateId(), logs[2].GetTemplateId())
	require.Len(t, search(t, s, &logsv1.SearchLogsRequest{TemplateId: logs[1].GetTemplateId()}), 2)
	require.Equal(t, map[string]uint64{"cart": 3}, counts(t, s))
	require.NoError(t, s.Ready())
}

func TestDuplicateBatchCountsOnceAcrossRestart(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		s, err := New(settings.Defaults[Config](), deps(dir))
		require.NoError(t, err)
		stop := start(t, s)
		push(t, s, "a", 1, payload(t, "cart", "one", "two"))
		push(t, s, "a", 2, payload(t, "cart", "three"))
		push(t, s, "a", 1, payload(t, "cart", "one", "two"))
		push(t, s, "b", 1, nil)
		require.Len(t, search(t, s, &logsv1.SearchLogsRequest{}), 3)
		require.Equal(t, map[string]uint64{"cart": 3}, counts(t, s))
		stop()
		require.ErrorIs(t, s.Ready(), ingest.ErrStopped)
		require.ErrorIs(t, s.Push(t.Context(), batch("a", 9, nil, nil)), ingest.ErrStopped)
	}
}

func TestUndecodableBatchIsAcknowledged(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, []byte{0xff, 0xff, 0xff})
	push(t, s, "a", 2, payload(t, "cart", "fine"))
	require.Len(t, search(t, s, &logsv1.SearchLogsRequest{}), 1)

	b := batch("a", 3, nil, nil)
	b.Signal = handoffv1.Signal_SIGNAL_TRACES
	require.ErrorContains(t, s.Push(t.Context(), b), "must be logs")
}

func TestPushBlocksOnFullQueueUntilCanceled(t *testing.T) {
	cfg := settings.Defaults[Config]()
	cfg.queueSize = 1
	s, err := New(cfg, deps(t.TempDir()))
	require.NoError(t, err)

	done := make(chan struct{})
	require.NoError(t, s.Push(t.Context(), batch("a", 1, nil, func() { close(done) })))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.Push(ctx, batch("a", 2, nil, nil)), context.Canceled)
	start(t, s)
	<-done
}

func TestShutdownDrainsQueue(t *testing.T) {
	dir := t.TempDir()
	s, err := New(settings.Defaults[Config](), deps(dir))
	require.NoError(t, err)
	var done sync.WaitGroup
	done.Add(3)

	for p := range uint64(3) {
		require.NoError(t, s.Push(t.Context(), batch("a", p+1, payload(t, "cart", "x"), done.Done)))
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, s.Run(ctx))
	done.Wait()
}

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}
