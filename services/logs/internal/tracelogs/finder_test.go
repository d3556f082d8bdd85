package tracelogs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

var own = id.Trace{1}

func at(millis int) time.Time { return time.UnixMilli(1_700_000_000_000 + int64(millis)) }

// backend is a fake log store, assembly service and metric store.
type backend struct {
	logstore.Reader
	records     []*logsv1.LogRecord
	traces      map[string]*assemblyv1.GetTraceResponse
	summaries   []*assemblyv1.TraceSummary
	concurrency float64 // of the service "pay"
	metricsErr  error
}

// addTrace adds a request to the service "pay" that takes 100 ms.
func (b *backend) addTrace(trace id.Trace, start int, message string) {
	if b.traces == nil {
		b.traces = map[string]*assemblyv1.GetTraceResponse{}
	}

	name := &commonv1.KeyValue{Key: "service.name", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: "pay"}}}
	b.traces[trace.String()] = &assemblyv1.GetTraceResponse{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource: &resourcev1.Resource{Attributes: []*commonv1.KeyValue{name}},
		ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{{
			SpanId: trace[:8], Status: &tracev1.Status{Message: message},
			StartTimeUnixNano: uint64(at(start).UnixNano()), EndTimeUnixNano: uint64(at(start + 100).UnixNano()),
		}}}},
	}}}
	b.summaries = append(b.summaries, &assemblyv1.TraceSummary{
		TraceId: trace.String(), StartTime: timestamppb.New(at(start)), Duration: durationpb.New(100 * time.Millisecond), SpanCount: 1,
	})
}

func (b *backend) addRecord(service string, millis int, body string) *logsv1.LogRecord {
	r := &logsv1.LogRecord{Id: fmt.Sprint(len(b.records)), ServiceId: service, Time: timestamppb.New(at(millis)), Body: body}
	b.records = append(b.records, r)
	return r
}

func (b *backend) Search(_ context.Context, q logstore.Query) (page logstore.Page, err error) {
	for _, r := range b.records {
		t := r.GetTime().AsTime()
		inRange := !t.Before(q.From) && t.Before(q.Until)
		switch {
		case len(q.Attributes) > 0, !strings.Contains(r.GetBody(), q.Contains),
			!q.Trace.IsZero() && q.Trace.String() != r.GetTraceId(),
			q.Service != "" && q.Service != r.GetServiceId(),
			!q.From.IsZero() && !inRange:
		case len(page.Logs) == q.Limit:
			page.Cursor = "more"
		default:
			page.Logs = append(page.Logs, r)
		}
	}
	return page, nil
}

func (b *backend) GetTrace(_ context.Context, in *assemblyv1.GetTraceRequest, _ ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error) {
	if t := b.traces[in.GetTraceId()]; t != nil {
		return t, nil
	}
	return nil, status.Error(codes.NotFound, "trace not found")
}

func (b *backend) SearchTraces(_ context.Context, in *assemblyv1.SearchTracesRequest, _ ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	out := new(assemblyv1.SearchTracesResponse)
	for _, s := range slices.Backward(b.summaries) {
		if t := s.GetStartTime().AsTime(); !t.Before(in.GetStartTime().AsTime()) && t.Before(in.GetEndTime().AsTime()) && len(out.Traces) < int(in.GetPageSize()) {
			out.Traces = append(out.Traces, s)
		}
	}
	return out, nil
}

func (b *backend) ReadIncrements(_ context.Context, in *anomalyv1.ReadIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.ReadIncrementsResponse, error) {
	seconds := in.GetEndTime().AsTime().Sub(in.GetStartTime().AsTime()).Seconds()
	return &anomalyv1.ReadIncrementsResponse{Series: []*anomalyv1.IncrementSeries{{
		Labels:     map[string]string{spanseries.Service: "pay"},
		Increments: []*anomalyv1.Increment{{Distribution: &anomalyv1.Distribution{Sum: b.concurrency * seconds}}},
	}}}, b.metricsErr
}

// find returns the matches of the trace own as "record method confidence", followed by the warnings.
func (b *backend) find(t *testing.T, minConfidence float64) (lines []string) {
	out, err := Finder{Traces: b, Metrics: b}.Find(t.Context(), b, own, minConfidence)
	require.NoError(t, err)

	for _, m := range out.GetMatches() {
		lines = append(lines, fmt.Sprintf("%s %s %.2f", m.GetLog().GetId(), strings.TrimPrefix(m.GetMethod().String(), "MATCH_METHOD_"), m.GetConfidence()))
	}
	return append(lines, out.GetWarnings()...)
}

func TestMethodsInTimeOrder(t *testing.T) {
	b := new(backend)
	b.addRecord("mail", 600_000, "sent").TraceId = own.String()
	b.addRecord("mail", 30_000, "trace="+own.String())
	b.addRecord("mail", 2000, "receipt for ORD-7731")
	b.addRecord("pay", 50, "charging")
	b.addRecord("pay", 50, "charging").TraceId = id.Trace{2}.String()
	b.addRecord("mail", 50, "idle")

	byID := []string{"1 TRACE_ID_IN_TEXT 0.99", "0 TRACE_ID 1.00"}
	require.Equal(t, append(byID, "The trace is not stored, so records were matched only by trace ID."), b.find(t, 0))

	b.addTrace(own, 0, "ORD-7731")
	require.Equal(t, append([]string{"3 SERVICE_AND_TIME 0.83", "2 KEYWORDS 0.80"}, byID...), b.find(t, 0))
	require.Equal(t, byID, b.find(t, 0.9))
}

func TestConcurrentRequestsLowerConfidence(t *testing.T) {
	b := new(backend)
	b.addTrace(own, 0, "")
	b.addTrace(id.Trace{2}, 20, "")
	b.addRecord("pay", 50, "charging")
	require.Equal(t, []string{"0 SERVICE_AND_TIME 0.45"}, b.find(t, 0))
	b.concurrency = 10
	require.Equal(t, []string{"0 SERVICE_AND_TIME 0.05"}, b.find(t, 0))
	b.metricsErr = errors.New("down")
	require.Contains(t, b.find(t, 0), "Confidence may be overestimated: read request durations: down")
}

func TestSameErrorOfAnotherRequestDoesNotMatch(t *testing.T) {
	const message = "issuer declined transaction"
	for _, start := range []int{-3000, 3000} {
		b := new(backend)
		b.addTrace(own, 0, message)
		b.addRecord("pay", start+50, message)
		require.Equal(t, []string{"0 KEYWORDS 0.06"}, b.find(t, 0), "the other trace is not stored")
		b.addTrace(id.Trace{2}, start, message)
		require.Empty(t, b.find(t, 0))
	}
}

func TestLimitsAreReported(t *testing.T) {
	b := new(backend)
	b.addTrace(own, 0, "")

	for range maxPerQuery + 1 {
		b.addRecord("pay", 50, "").TraceId = own.String()
	}
	require.Equal(t, []string{
		"The search limit was reached, so some records may be missing.", "Only the 1000 most confident of 2000 matches are listed.",
	}, b.find(t, 0)[maxMatches:])
}
