package ingest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(withClickHouse{m}) }

// withClickHouse stops the server before the search for leaks.
type withClickHouse struct{ *testing.M }

func (m withClickHouse) Run() int {
	defer clickhousetest.Stop()
	return m.M.Run()
}

var received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// sink is a fake anomaly service.
type sink struct {
	mu        sync.Mutex // guards the fields below during a report
	sequences map[string]uint64
	counts    map[sample]float64
	progress  *anomalyv1.ReportProgressRequest
	reports   []*anomalyv1.ReportAnomaliesRequest
	err       error // returned by AddIncrements after it has applied the request
}

type sample struct {
	tenant, service, template, severity string
	end                                 int64
}

func newSink() *sink { return &sink{sequences: map[string]uint64{}, counts: map[sample]float64{}} }

func (s *sink) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.AddIncrementsResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if in.GetSequence() > s.sequences[in.GetSource()] {
		s.sequences[in.GetSource()] = in.GetSequence()
		for _, r := range in.GetRelabels() {
			for key, n := range s.counts {
				if key.tenant == tenant.FromContext(ctx) && key.template == r.GetFrom() {
					delete(s.counts, key)
					key.template = r.GetTo()
					s.counts[key] += n
				}
			}
		}

		for _, series := range incrementstest.Decode(in) {
			if series.GetName() != recordsSeries {
				continue
			}

			l := series.GetLabels()
			for _, i := range series.GetIncrements() {
				s.counts[sample{tenant.FromContext(ctx), l["service_id"], l["template_id"], l["severity"], i.GetTime()}] += i.GetCount()
			}
		}
	}
	return &anomalyv1.AddIncrementsResponse{}, s.err
}

func (s *sink) ReportAnomalies(_ context.Context, in *anomalyv1.ReportAnomaliesRequest, _ ...grpc.CallOption) (*anomalyv1.ReportAnomaliesResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.reports = append(s.reports, in)
	return &anomalyv1.ReportAnomaliesResponse{}, nil
}

func (s *sink) ReportProgress(_ context.Context, in *anomalyv1.ReportProgressRequest, _ ...grpc.CallOption) (*anomalyv1.ReportProgressResponse, error) {
	s.progress = in
	return &anomalyv1.ReportProgressResponse{}, nil
}

func newIngester(t require.TestingT, cfg Config, fs vfs.FS, dir string, o embedded.Options, out *sink) *Ingester {
	o.Log = slog.New(slog.DiscardHandler)
	stores, err := embedded.NewProvider(fs, dir, o)
	require.NoError(t, err)
	in, err := New(cfg, Deps{Log: o.Log, Meter: noop.Meter{}, Now: func() time.Time { return received }, Series: out, Anomaly: out}, stores)
	require.NoError(t, err)
	return in
}

func inMemory(t *testing.T, cfg Config, out *sink) *Ingester {
	in := newIngester(t, cfg, vfs.NewMem(), "logs", smallOptions, out)
	t.Cleanup(func() { require.NoError(t, in.Close()) })
	return in
}

func defaultTenant(t require.TestingT, in *Ingester) *Tenant {
	logs, err := in.open(tenant.Default)
	require.NoError(t, err)
	return logs
}

// deliver pushes batches and commits them as one group.
func deliver(t require.TestingT, in *Ingester, batches ...handoff.Batch) {
	for _, b := range batches {
		require.NoError(t, in.Push(context.Background(), b))
	}
	require.NoError(t, in.drain(context.Background()))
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

func batch(position uint64, at time.Time, p []byte) handoff.Batch {
	return handoff.Batch{Sender: "a", Position: position, Signal: handoffv1.Signal_SIGNAL_LOGS, ReceiveTime: at, Payload: p, Done: func() {}}
}

func record(at time.Time, body string) *otlplogsv1.LogRecord {
	return &otlplogsv1.LogRecord{TimeUnixNano: uint64(at.UnixNano()), Body: text(body)}
}

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

// smallOptions makes segments and blocks hold only a few records.
var smallOptions = embedded.Options{SegmentBytes: 6000, BlockBytes: 1500}

func attribute(key, value string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{{Key: key, Value: text(value)}}
}

func testConfig() Config {
	return Config{Retention: 72 * time.Hour, MaxBytes: 4 << 30, MaxTemplates: 1000, MaxServices: 500, MaxTokens: 128, QueueSize: 64}
}

func templates(t require.TestingT, in *Ingester) []*logsv1.LogTemplate {
	return defaultTenant(t, in).ListTemplates(func(*logsv1.LogTemplate) bool { return true })
}
