package system

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// Triflow is killed twice under load and restarted on the same data. Every acknowledged trace must
// be complete or dropped by the policy, which keeps half of them.
func TestCrashLosesNoAcknowledgedSpan(t *testing.T) {
	t.Parallel()
	data := tempPath(t, "data")
	acknowledged := map[string]int{} // spans by trace ID
	s := startAll(t, data)
	s.keepHalf()

	for round := range 2 {
		load := send(t, s.otlp, uint64(round), acknowledged)
		s.gateway.await(time.Minute, "kept traces under load", func() bool { return s.ledger().Kept > 2000*uint64(round+1) })
		s.gateway.kill()
		load()

		s = startAll(t, data)
	}
	require.Greater(t, len(acknowledged), 1000)
	s.gateway.await(3*time.Minute, "a decision for every trace", func() bool {
		l := s.ledger()
		require.Equal(t, l.Received, l.sum(), "the ledger must always balance: %+v", l)
		return l.Pending == 0 && l.Received == s.accepted()
	})
	var kept, dropped atomic.Int64
	var readers sync.WaitGroup
	for part := range slices.Chunk(slices.Collect(maps.Keys(acknowledged)), len(acknowledged)/4+1) {
		readers.Go(func() {
			for _, trace := range part {
				if n := s.spans(trace); n > 0 {
					assert.Equal(t, acknowledged[trace], n, "trace %s is incomplete", trace)
					kept.Add(1)
					continue
				}
				assert.Equal(t, "VERDICT_DROP", s.verdict(trace), "trace %s is missing but was not dropped", trace)
				dropped.Add(1)
			}
		})
	}
	readers.Wait()

	l := s.ledger()
	t.Logf("%d traces acknowledged: %d kept, %d dropped; ledger %+v", len(acknowledged), kept.Load(), dropped.Load(), l)
	require.Positive(t, kept.Load())
	require.Positive(t, dropped.Load())

	sent := 0
	for _, spans := range acknowledged {
		sent += spans
	}
	require.GreaterOrEqual(t, s.accepted(), uint64(sent), "accepted spans must include all acknowledged spans")
	code, metrics := s.getText("/metrics")
	require.Equal(t, http.StatusOK, code)
	require.Contains(t, metrics, "triflow_assembly_ledger_spans", "the ledger must be exported as metrics")
}

func (s *system) keepHalf() {
	s.t.Helper()
	var current struct{ PolicySet struct{ Etag string } }
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/sampling/policies", &current))
	body := `{"etag": "` + current.PolicySet.Etag + `", "policySet": {"policies": [{"name": "half", "probabilistic": {"ratio": 0.5}}]}}`
	require.Equal(s.t, http.StatusOK, doJSON(s.t, http.MethodPut, s.rest+"/api/v1/sampling/policies", body, nil))
}

func (s *system) verdict(trace string) string {
	var d struct{ Decision struct{ Verdict string } }
	s.get("/api/v1/sampling/decisions/"+trace, &d)
	return d.Decision.Verdict
}

// spans returns the number of stored spans of a trace.
func (s *system) spans(trace string) int {
	var got struct {
		ResourceSpans []struct {
			ScopeSpans []struct{ Spans []struct{ SpanID string } }
		}
	}
	s.get("/api/v1/traces/"+trace, &got)

	n := 0
	for _, r := range got.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			n += len(scope.Spans)
		}
	}
	return n
}

const (
	senders          = 4
	tracesPerRequest = 20
	spansPerTrace    = 5
	// exportInterval limits the volume, because the test reads every trace back.
	exportInterval = 20 * time.Millisecond
)

// send exports traces over several connections until the server stops, counting acknowledged spans
// by trace ID. finish waits for the senders to exit.
func send(t *testing.T, otlp string, round uint64, acknowledged map[string]int) (finish func()) {
	t.Helper()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for sender := range uint64(senders) {
		conn, err := grpc.NewClient(otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		wg.Go(func() {
			defer conn.Close()

			client := collectorpb.NewTraceServiceClient(conn)
			for n := uint64(0); ; n++ {
				time.Sleep(exportInterval)

				request := traces(round<<40 | sender<<32 | n)
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				_, err := client.Export(ctx, request)
				cancel()
				if err != nil {
					return
				}
				mu.Lock()
				for _, span := range request.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans() {
					acknowledged[hex.EncodeToString(span.GetTraceId())]++
				}
				mu.Unlock()
			}
		})
	}
	return wg.Wait
}

// traces returns a request of complete traces whose IDs are derived from number.
func traces(number uint64) *collectorpb.ExportTraceServiceRequest {
	scope := &tracepb.ScopeSpans{}
	begin := uint64(time.Now().Add(-time.Second).UnixNano())
	for i := range uint64(tracesPerRequest) {
		trace := make([]byte, 16)
		binary.BigEndian.PutUint64(trace, number+1)
		binary.BigEndian.PutUint64(trace[8:], (number*tracesPerRequest+i+1)*0x9e3779b97f4a7c15) // sampling uses the lower half

		for j := range uint64(spansPerTrace) {
			span := &tracepb.Span{
				TraceId: trace, SpanId: binary.BigEndian.AppendUint64(nil, j+1), Name: "work", Kind: tracepb.Span_SPAN_KIND_SERVER,
				StartTimeUnixNano: begin, EndTimeUnixNano: begin + 1e6,
			}
			if j > 0 {
				span.ParentSpanId = binary.BigEndian.AppendUint64(nil, j)
			}

			scope.Spans = append(scope.Spans, span)
		}
	}

	name := &commonpb.KeyValue{Key: "service.name", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "worker"}}}
	return &collectorpb.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{name}}, ScopeSpans: []*tracepb.ScopeSpans{scope},
	}}}
}
