package system

import (
	"encoding/binary"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// The recording has two requests per second through front, shop and store. In it, store is slow for
// three minutes, and later shop fails for as long.
const (
	faultRecordingLength = 2 * time.Hour
	slowStoreOffset      = 30 * time.Minute
	failingShopOffset    = 90 * time.Minute
	recordedFaultLength  = 3 * time.Minute
)

// recordedRequest returns the spans and log records of the request at an offset from start.
func recordedRequest(start time.Time, offset time.Duration) (spans, logs []byte) {
	during := func(fault time.Duration) bool { return offset >= fault && offset < fault+recordedFaultLength }
	rng := rand.New(rand.NewPCG(uint64(start.Unix()), uint64(offset)))
	newID := func() []byte { return binary.BigEndian.AppendUint64(nil, rng.Uint64()) }
	begin := start.Add(offset)
	end := begin.Add(time.Duration(40_000+rng.IntN(1000)) * time.Microsecond)
	if during(slowStoreOffset) {
		end = end.Add(400 * time.Millisecond)
	}

	trace, parent := append(newID(), newID()...), []byte(nil)
	for depth, service := range []string{"front", "front", "shop", "shop", "store"} {
		margin := time.Duration(depth) * 2 * time.Millisecond
		span := &tracepb.Span{
			TraceId: trace, SpanId: newID(), ParentSpanId: parent, Name: "GET /",
			Kind:              []tracepb.Span_SpanKind{tracepb.Span_SPAN_KIND_SERVER, tracepb.Span_SPAN_KIND_CLIENT}[depth%2],
			StartTimeUnixNano: uint64(begin.Add(margin).UnixNano()), EndTimeUnixNano: uint64(end.Add(-margin).UnixNano()),
		}
		record := &logspb.LogRecord{TimeUnixNano: span.GetEndTimeUnixNano(), SeverityText: "info", Body: anyString("order accepted")}
		if during(failingShopOffset) && depth <= 2 {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
			record.SeverityText, record.Body = "error", anyString("price list is missing")
		}

		resource := resourceWith("service.name", service, "service.namespace", "retail")
		if depth == 2 {
			logs = logPayload(resource, record).body
		}

		spans, parent = append(spans, spanPayload(resource, span).body...), span.GetSpanId()
	}
	return spans, logs
}

// sendFaultRecording sends the part [from, until) of the recording, one minute per request.
func (s *system) sendFaultRecording(start time.Time, from, until time.Duration) {
	for ; from < until; from += time.Minute {
		traces, logs := payload{path: "/v1/traces"}, payload{path: "/v1/logs"}
		for offset := from; offset < from+time.Minute; offset += time.Second / 2 {
			spans, records := recordedRequest(start, offset)
			traces.body, logs.body = append(traces.body, spans...), append(logs.body, records...)
		}

		for _, p := range []payload{traces, logs} {
			resp, body := s.postOTLP(p)
			require.Equal(s.t, http.StatusOK, resp.StatusCode, body)
		}
	}
}

func TestReplayedRecordingGivesOneIncidentPerFault(t *testing.T) {
	t.Parallel()
	const crashOffset = failingShopOffset + time.Minute
	const replayTimeout = 3 * time.Minute
	data, start := tempPath(t, "data"), time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)
	receiver, notifications := startNotificationSink(t)
	s := startAll(t, data, receiver...)
	s.sendFaultRecording(start, 0, crashOffset)
	s.gateway.await(replayTimeout, "the first incident", func() bool { return len(s.incidents()) > 0 })
	s.gateway.kill()
	s = startAll(t, data, receiver...)
	s.sendFaultRecording(start, crashOffset, faultRecordingLength)

	type cause struct{ Service, Kind string }
	type summary struct {
		Causes             []cause
		StartTime, EndTime time.Time
		Services           []string
	}
	var list struct {
		Incidents    []summary
		AnalyzedTime time.Time
	}
	sent := time.Now()
	s.gateway.await(replayTimeout, "the end of the second incident", func() bool {
		list.Incidents = nil
		require.Equal(t, http.StatusOK, s.get("/api/v1/incidents", &list))
		return list.AnalyzedTime.After(sent) && len(list.Incidents) > 0 && list.Incidents[0].EndTime.After(start.Add(crashOffset))
	})
	require.Len(t, list.Incidents, 2)

	for i, want := range []summary{
		{Causes: []cause{{"shop", "CAUSE_KIND_FAILING"}}, StartTime: start.Add(failingShopOffset), Services: []string{"front", "shop"}},
		{Causes: []cause{{"store", "CAUSE_KIND_SLOW"}}, StartTime: start.Add(slowStoreOffset), Services: []string{"front", "shop", "store"}},
	} {
		got := list.Incidents[i]
		require.NotEmpty(t, got.Causes)
		require.Equal(t, want.Causes, got.Causes[:1])
		require.Equal(t, want.Services, got.Services)
		require.WithinDuration(t, want.StartTime, got.StartTime, 15*time.Second)
		require.WithinDuration(t, want.StartTime.Add(recordedFaultLength), got.EndTime, 45*time.Second)
	}
	var plans struct{ Remediations []struct{} }
	require.Equal(t, http.StatusOK, s.get("/api/v1/remediations", &plans))
	require.Empty(t, plans.Remediations)

	cli := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), binaryPath, slices.Concat([]string{"incidents"}, args, []string{"--server", s.rest})...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, cli("list", "--service", "store"), s.incidents()[1].ID)
	id := s.incidents()[0].ID
	require.Regexp(t, `(?s)price list is missing.*Diagnosed: +shop \[retail\] `, cli("show", id))
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodDelete, s.rest+"/api/v1/tenants/default/logs", "", nil))
	require.NotContains(t, cli("show", id), "price list")

	// The test notification shows that the receiver works. It must be the only one.
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+"/api/v1/notifications:test", "{}", nil))
	require.Regexp(t, `^.*"type":"test".*"url":"`+s.rest+`/"}\n$`, notifications.String())
}
