package system

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/ctxtime"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/bench/internal/report"
)

const (
	incidentOpened   = "incident.opened"
	approvalRequired = "plan.approval_required"
)

// MeasureNotification measures the time from the diagnosis of an incident until a webhook has
// received the incident and its plan. Each round uses a new process.
func MeasureNotification(ctx context.Context, env report.Environment, binary, dir string, rounds int) (report.Section, error) {
	latencies := map[string][]time.Duration{}
	for range rounds {
		round, err := notificationRound(ctx, binary, dir)
		if err != nil {
			return report.Section{}, fmt.Errorf("notification: %w", err)
		}

		for eventType, latency := range round {
			latencies[eventType] = append(latencies[eventType], latency)
		}
	}

	text := fmt.Sprintf(`%v
In each of %d rounds, a new process receives 5 minutes of spans of one service, which fails in the
last minute. Times run from the first update time of the incident to the arrival of a signed webhook.
The plan comes from the default playbooks.

| Notification | Median | Maximum |
|---|--:|--:|
`, env, rounds)
	for _, eventType := range []string{incidentOpened, approvalRequired} {
		s := report.Summarize(latencies[eventType])
		text += fmt.Sprintf("| `%s` | %s ms | %s ms |\n", eventType, report.Millis(s.P50), report.Millis(s.Max))
	}
	return report.Section{Title: "Diagnosis to notification and plan", Text: text}, nil
}

// arrival is a received notification.
type arrival struct {
	Type string
	time time.Time
}

// notificationRound returns the latencies by event type.
func notificationRound(ctx context.Context, binary, dir string) (_ map[string]time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()

	arrivals := make(chan arrival, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if a := (arrival{time: time.Now()}); json.NewDecoder(r.Body).Decode(&a) == nil {
			arrivals <- a
		}
	}))
	defer hook.Close()

	t, err := startTriflow(ctx, binary, dir, "--notify-webhook", hook.URL, "--notify-webhook-secret=key")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	diagnosed, err := t.causeIncident(ctx)
	if err != nil {
		return nil, err
	}

	latencies := map[string]time.Duration{}
	for latencies[approvalRequired] == 0 {
		select {
		case a := <-arrivals:
			latencies[a.Type] = a.time.Sub(diagnosed)
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for a plan after %v: %w", latencies, ctx.Err())
		}
	}
	return latencies, nil
}

// causeIncident sends the spans of a failing service and returns the time of its diagnosis.
func (t *triflow) causeIncident(ctx context.Context) (time.Time, error) {
	if err := t.setSamplingRatio(ctx, 0.1); err != nil { // so that a sampling boost applies
		return time.Time{}, err
	}

	conn, err := grpc.NewClient(t.otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return time.Time{}, err
	}
	defer conn.Close()
	if _, err := collectorpb.NewTraceServiceClient(conn).Export(ctx, failingService(time.Now())); err != nil {
		return time.Time{}, fmt.Errorf("export spans: %w", err)
	}

	for range ctxtime.Ticks(ctx, 50*time.Millisecond) {
		var list diagnosisv1.ListIncidentsResponse
		if err := t.call(ctx, http.MethodGet, "/api/v1/incidents", nil, &list); err != nil {
			return time.Time{}, err
		}
		if incidents := list.GetIncidents(); len(incidents) > 0 {
			return incidents[0].GetUpdateTime().AsTime(), nil
		}
	}
	return time.Time{}, fmt.Errorf("wait for an incident: %w", ctx.Err())
}

func failingService(now time.Time) *collectorpb.ExportTraceServiceRequest {
	var spans []*tracepb.Span
	for age := 5 * time.Minute; age > 0; age -= 200 * time.Millisecond {
		id, start := make([]byte, 16), uint64(now.Add(-age).UnixNano())
		rand.Read(id)
		span := &tracepb.Span{
			TraceId: id, SpanId: id[:8], Name: "GET /", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: start, EndTimeUnixNano: start + uint64(20*time.Millisecond),
		}
		if age <= time.Minute {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		spans = append(spans, span)
	}

	name := &commonpb.KeyValue{Key: "service.name", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "cart"}}}
	return &collectorpb.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{name}}, ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}},
	}}}
}
