package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	collogs "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	colmetrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	coltrace "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// sink receives the notifications of Triflow and a copy of its telemetry. It is safe for concurrent use.
type sink struct {
	webhookURL, otlpURL string

	// mu guards the maps, whose keys are namespaces.
	mu            sync.Mutex
	lines         map[string][]byte
	notifications map[string][]notification
}

// notification is the body of a webhook request.
type notification struct {
	Type     string
	Incident struct{ ID, Namespace, Severity string }
}

func newSink(t *testing.T) *sink {
	s := &sink{lines: map[string][]byte{}, notifications: map[string][]notification{}}

	listen := func() net.Listener {
		listener, err := net.Listen("tcp", nodeAddress+":0")
		require.NoError(t, err)
		return listener
	}

	hooks := listen()
	s.webhookURL = "http://" + hooks.Addr().String()
	webhook := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { s.notify(t, r) })}

	exports := listen()
	s.otlpURL = "grpc://" + exports.Addr().String()
	receiver := grpc.NewServer()
	coltrace.RegisterTraceServiceServer(receiver, traceReceiver{sink: s})
	colmetrics.RegisterMetricsServiceServer(receiver, metricReceiver{sink: s})
	collogs.RegisterLogsServiceServer(receiver, logReceiver{sink: s})

	var servers sync.WaitGroup
	servers.Go(func() { _ = webhook.Serve(hooks) })
	servers.Go(func() { _ = receiver.Serve(exports) })

	t.Cleanup(func() {
		_ = webhook.Close()
		receiver.Stop()
		servers.Wait()
	})
	return s
}

// routes returns a routes file that copies all telemetry to s.
func (s *sink) routes() string {
	routes := fmt.Sprintf("destinations: [{name: recording, endpoints: [{url: %q}]}]\npipelines:\n", s.otlpURL)
	for _, signal := range []string{"traces", "metrics", "logs"} {
		routes += fmt.Sprintf("- {name: %s, signal: %[1]s, stages: [{route: {to: [service, recording]}}]}\n", signal)
	}
	return routes
}

func (s *sink) notify(t *testing.T, r *http.Request) {
	var event notification

	body, err := io.ReadAll(r.Body)
	assert.NoError(t, err)
	assert.NoError(t, json.Unmarshal(body, &event))
	assert.NotContains(t, string(body), credential)

	s.mu.Lock()
	defer s.mu.Unlock()

	s.notifications[event.Incident.Namespace] = append(s.notifications[event.Incident.Namespace], event)
}

// notified returns the types of the notifications about a namespace.
func (s *sink) notified(namespace string) (types []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, n := range s.notifications[namespace] {
		types = append(types, n.Type)
	}
	return types
}

// paged is like notified, but omits the incidents that have never been more than a notice. By default, those send nothing.
func (s *sink) paged(namespace string) (types []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	hasPaged := map[string]bool{}

	for _, n := range s.notifications[namespace] {
		if n.Incident.Severity != "info" {
			hasPaged[n.Incident.ID] = true
		}
	}

	for _, n := range s.notifications[namespace] {
		if hasPaged[n.Incident.ID] {
			types = append(types, n.Type)
		}
	}
	return types
}

// recording returns the telemetry of a namespace and of the cluster so far, with one request in OTLP/JSON per line.
func (s *sink) recording(namespace string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()

	return slices.Concat(s.lines[namespace], s.lines[""])
}

// forget discards the telemetry of a namespace so far.
func (s *sink) forget(namespace string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.lines, namespace)
}

func writeRecording(t *testing.T, path string, lines []byte) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, encoder.EncodeAll(lines, nil), 0o644))
	require.NoError(t, encoder.Close())
}

// add adds a request to the recording of the namespace that some attributes name.
func (s *sink) add(signal otlp.Signal, request proto.Message, attributes ...*commonpb.KeyValue) error {
	encoded, err := proto.Marshal(request)
	if err != nil {
		return err
	}

	line, err := otlp.AppendJSON(nil, signal, encoded)
	if err != nil {
		return err
	}

	var namespace string
	for _, a := range attributes {
		if a.GetKey() == "k8s.namespace.name" {
			namespace = a.GetValue().GetStringValue()
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.lines[namespace] = append(append(s.lines[namespace], line...), '\n')
	return nil
}

type traceReceiver struct {
	coltrace.UnimplementedTraceServiceServer
	*sink
}

func (r traceReceiver) Export(_ context.Context, in *coltrace.ExportTraceServiceRequest) (*coltrace.ExportTraceServiceResponse, error) {
	for _, resource := range in.GetResourceSpans() {
		part := &coltrace.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{resource}}
		if err := r.add(otlp.SignalTraces, part, resource.GetResource().GetAttributes()...); err != nil {
			return nil, err
		}
	}
	return &coltrace.ExportTraceServiceResponse{}, nil
}

type metricReceiver struct {
	colmetrics.UnimplementedMetricsServiceServer
	*sink
}

func (r metricReceiver) Export(_ context.Context, in *colmetrics.ExportMetricsServiceRequest) (*colmetrics.ExportMetricsServiceResponse, error) {
	for _, resource := range in.GetResourceMetrics() {
		part := &colmetrics.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{resource}}
		if err := r.add(otlp.SignalMetrics, part, resource.GetResource().GetAttributes()...); err != nil {
			return nil, err
		}
	}
	return &colmetrics.ExportMetricsServiceResponse{}, nil
}

type logReceiver struct {
	collogs.UnimplementedLogsServiceServer
	*sink
}

// Export records each record by itself, because the watcher sends those of all namespaces together.
func (r logReceiver) Export(_ context.Context, in *collogs.ExportLogsServiceRequest) (*collogs.ExportLogsServiceResponse, error) {
	for _, resource := range in.GetResourceLogs() {
		for _, scope := range resource.GetScopeLogs() {
			for _, record := range scope.GetLogRecords() {
				scopes := []*logspb.ScopeLogs{{Scope: scope.GetScope(), LogRecords: []*logspb.LogRecord{record}}}
				part := &collogs.ExportLogsServiceRequest{ResourceLogs: []*logspb.ResourceLogs{{Resource: resource.GetResource(), ScopeLogs: scopes}}}

				if err := r.add(otlp.SignalLogs, part, slices.Concat(resource.GetResource().GetAttributes(), record.GetAttributes())...); err != nil {
					return nil, err
				}
			}
		}
	}
	return &collogs.ExportLogsServiceResponse{}, nil
}
