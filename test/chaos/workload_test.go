//go:build linux

package chaos

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	stepInterval  = 250 * time.Millisecond
	tracesPerStep = 2
	spansPerTrace = 3
	// Each of logServices sends one record in every stepsPerRecord steps.
	logServices, stepsPerRecord = 6, 6
	// calleeDelay is the time between the exports of the two parts of a trace.
	calleeDelay = 500 * time.Millisecond
	// history is the amount of earlier traffic that a workload sends first, as a baseline.
	history = 90 * time.Second
)

// policies keeps traces with errors and 10% of the rest.
const policies = `{"policies": [
	{"name": "errors", "status": {"codes": ["STATUS_CODE_ERROR"]}},
	{"name": "rest", "probabilistic": {"ratio": 0.1}}]}`

// workload is the traffic of one tenant. In each trace, frontend calls payment, and the two services
// export to different ingestion instances. From failFrom on, a third of the calls fail. The frontend
// responds with 502, but only the span of payment has an error status, so a decision without it drops the trace.
type workload struct {
	client   *client
	tenant   string
	start    time.Time // end of the history
	failFrom time.Time
	// stop ends the traffic, waits until every request is acknowledged and returns the first error.
	stop    func() error
	retries atomic.Int64

	// These fields are valid after stop.
	traces, records int
	mustKeep        map[string]time.Time // start times by trace ID
}

// startWorkload sends the history, in which payment fails for the given time, and starts live traffic.
func startWorkload(ctx context.Context, c *client, tenant string, failingFor time.Duration) *workload {
	now := time.Now()
	w := &workload{client: c, tenant: tenant, start: now, failFrom: now.Add(-failingFor), mustKeep: map[string]time.Time{}}
	var exports errgroup.Group
	export := func(delay time.Duration, instance int, path string, m proto.Message) {
		exports.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
			defer cancel()

			_ = ctxtime.Sleep(ctx, delay) // the export reports a cancellation
			retries, err := c.export(ctx, instance, tenant, path, m)
			w.retries.Add(int64(retries))
			return err
		})
	}
	send := func(step int, from, to time.Time) {
		callers, callees := w.newTraces(from, to)
		export(0, step, "/v1/traces", spansOf("frontend", callers...))
		export(calleeDelay, step+1, "/v1/traces", spansOf("payment", callees...))
		if step%stepsPerRecord == 0 {
			export(0, step/stepsPerRecord, "/v1/logs", w.newRecords(step, to))
		}
	}
	running, cancel := context.WithCancel(ctx)
	exports.Go(func() error {
		step, from := 0, now.Add(-history)
		for range ctxtime.TicksFromNow(running, stepInterval) {
			to := from.Add(time.Since(from).Truncate(stepInterval))
			if to.After(from) {
				send(step, from, to)
				step, from = step+1, to
			}
		}
		return nil
	})

	w.stop = sync.OnceValue(func() error {
		cancel()
		return exports.Wait()
	})
	return w
}

// newTraces returns the spans of the traces that end in a time range.
func (w *workload) newTraces(from, to time.Time) (callers, callees []*tracepb.Span) {
	for i := range int(to.Sub(from)/stepInterval) * tracesPerStep {
		at, id := from.Add(time.Duration(i)*stepInterval/tracesPerStep), make([]byte, 16)
		_, _ = rand.Read(id)
		failed, sampled := w.traces%3 == 0 && !at.Before(w.failFrom), w.traces%10 == 0
		for !hasOutcome(id, sampled) {
			_, _ = rand.Read(id)
		}

		duration := 20*time.Millisecond + time.Duration(id[0])*20*time.Microsecond
		span := func(depth byte, kind tracepb.Span_SpanKind, name string) *tracepb.Span {
			margin := time.Duration(depth) * time.Millisecond
			s := &tracepb.Span{
				TraceId: id, SpanId: append(id[:7:7], depth+1), Kind: kind, Name: name,
				StartTimeUnixNano: uint64(at.Add(margin).UnixNano()), EndTimeUnixNano: uint64(at.Add(duration - margin).UnixNano()),
			}
			if depth > 0 {
				s.ParentSpanId = append(id[:7:7], depth)
			}
			return s
		}
		request := span(0, tracepb.Span_SPAN_KIND_SERVER, "POST /checkout")
		call := span(1, tracepb.Span_SPAN_KIND_CLIENT, "POST")
		callee := span(2, tracepb.Span_SPAN_KIND_SERVER, "POST /charge")
		if failed {
			callee.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: "card processor is unavailable"}
			request.Attributes = responseStatus(http.StatusBadGateway)
			call.Attributes = responseStatus(http.StatusServiceUnavailable)
		}

		callers = append(callers, request, call)
		callees = append(callees, callee)
		if w.traces++; failed || sampled {
			w.mustKeep[hex.EncodeToString(id)] = at
		}
	}
	return callers, callees
}

// hasOutcome reports whether the probabilistic policy clearly keeps or drops a trace, as given.
func hasOutcome(id []byte, kept bool) bool {
	fraction := float64(threshold.HashRandomness([16]byte(id))) / (1 << 56)
	if kept {
		return fraction > 0.95
	}
	return fraction < 0.85
}

func (w *workload) newRecords(step int, at time.Time) *logspb.LogsData {
	data := new(logspb.LogsData)
	for i := range logServices {
		record := &logspb.LogRecord{
			TimeUnixNano: uint64(at.UnixNano()), SeverityNumber: logspb.SeverityNumber_SEVERITY_NUMBER_INFO,
			Body: stringValue(fmt.Sprintf("finished job %d", step)),
		}
		data.ResourceLogs = append(data.ResourceLogs, &logspb.ResourceLogs{
			Resource: resourceOf(fmt.Sprint("worker-", i)), ScopeLogs: []*logspb.ScopeLogs{{LogRecords: []*logspb.LogRecord{record}}},
		})
	}

	w.records += logServices
	return data
}

func spansOf(service string, spans ...*tracepb.Span) *tracepb.TracesData {
	return &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{Resource: resourceOf(service), ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}}}}}
}

func resourceOf(service string) *resourcepb.Resource {
	return &resourcepb.Resource{Attributes: []*commonpb.KeyValue{{Key: "service.name", Value: stringValue(service)}}}
}

func responseStatus(code int64) []*commonpb.KeyValue {
	return []*commonpb.KeyValue{{Key: "http.response.status_code", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: code}}}}
}

func stringValue(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}
