package loadgen

import (
	"math/bits"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

func decode(t *testing.T, body []byte) []*tracev1.Span {
	t.Helper()
	var m collectortracev1.ExportTraceServiceRequest
	require.NoError(t, proto.Unmarshal(body, &m))
	var spans []*tracev1.Span
	for _, r := range m.GetResourceSpans() {
		require.Equal(t, "service.name", r.GetResource().GetAttributes()[0].GetKey())

		for _, s := range r.GetScopeSpans() {
			spans = append(spans, s.GetSpans()...)
		}
	}
	return spans
}

func nextBody(t *testing.T, seed uint64, now time.Time) []byte {
	t.Helper()

	r, err := NewRequest(ShopShape(512))
	require.NoError(t, err)
	return r.WithSeed(seed).Next(now)
}

func TestRequestMatchesDocumentedShape(t *testing.T) {
	body := nextBody(t, 1, time.Now())
	require.InDelta(t, 470, len(body)/512, 20, "bytes per span")
	spans := decode(t, body)
	require.Len(t, spans, 512)

	events, errs := 0, 0
	for _, s := range spans {
		require.Len(t, s.GetAttributes(), 10)
		events += len(s.GetEvents())
		if s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR {
			errs++
		}
	}
	require.InDelta(t, 512/5, events, 1)
	require.InDelta(t, 512/50, errs, 1)
}

func TestShapes(t *testing.T) {
	for _, c := range []struct {
		of         Shape
		spans      int
		resources  int
		attributes int
	}{{ShopShape(512), 512, 6, 3}, {WideShape(512), 512, 4, 12}, {WideShape(50), 50, 4, 12}} {
		r, err := NewRequest(c.of)
		require.NoError(t, err)
		var traces otlp.Traces
		require.NoError(t, traces.Scan(r.Next(time.Now()), otlp.LevelFields))
		require.Len(t, traces.Spans, c.spans)
		var m collectortracev1.ExportTraceServiceRequest
		require.NoError(t, proto.Unmarshal(r.Body, &m))
		require.Len(t, m.GetResourceSpans(), c.resources)

		for _, rs := range m.GetResourceSpans() {
			require.Len(t, rs.GetResource().GetAttributes(), c.attributes)
		}
	}
}

func TestRequestIsValidOTLP(t *testing.T) {
	var traces otlp.Traces
	require.NoError(t, traces.Scan(nextBody(t, 1, time.Now()), otlp.LevelFields))
	require.Len(t, traces.Spans, 512)
}

func TestNextPreservesTraceStructure(t *testing.T) {
	byTrace := map[string]map[string]*tracev1.Span{}
	for _, s := range decode(t, nextBody(t, 1, time.Now())) {
		if byTrace[string(s.GetTraceId())] == nil {
			byTrace[string(s.GetTraceId())] = map[string]*tracev1.Span{}
		}

		byTrace[string(s.GetTraceId())][string(s.GetSpanId())] = s
	}
	require.Len(t, byTrace, 64)

	for _, spans := range byTrace {
		require.Len(t, spans, SpansPerTrace)

		roots := 0
		for _, s := range spans {
			if len(s.GetParentSpanId()) == 0 {
				roots++
				continue
			}
			require.Contains(t, spans, string(s.GetParentSpanId()))
		}
		require.Equal(t, 1, roots)
	}
}

func TestIDsAreUniqueAcrossConnections(t *testing.T) {
	traces, spans := map[string]bool{}, map[string]bool{}
	const connections, rounds = 3, 10
	first, err := NewRequest(ShopShape(512))
	require.NoError(t, err)

	for seed := range connections {
		r := first.WithSeed(uint64(seed))
		for range rounds {
			for _, s := range decode(t, r.Next(time.Now())) {
				traces[string(s.GetTraceId())], spans[string(s.GetSpanId())] = true, true
			}
		}
	}
	require.Len(t, traces, connections*rounds*64)
	require.Len(t, spans, connections*rounds*512)
}

func TestTraceIDsAreUniform(t *testing.T) {
	r, err := NewRequest(ShopShape(512))
	require.NoError(t, err)

	ones, all := 0, 0
	for range 20 {
		for _, s := range decode(t, r.Next(time.Now())) {
			for _, b := range s.GetTraceId()[9:] { // the 56 bits that sampling uses
				ones += bits.OnesCount8(b)
				all += 8
			}
		}
	}
	require.InDelta(t, 0.5, float64(ones)/float64(all), 0.02)
}

func TestTimestampsAreRecent(t *testing.T) {
	now := time.Now()
	for _, s := range decode(t, nextBody(t, 1, now)) {
		start, end := time.Unix(0, int64(s.GetStartTimeUnixNano())), time.Unix(0, int64(s.GetEndTimeUnixNano()))
		require.True(t, start.Before(end))
		require.True(t, end.Before(now))
		require.Less(t, now.Sub(start), 2*time.Second)

		for _, e := range s.GetEvents() {
			require.False(t, time.Unix(0, int64(e.GetTimeUnixNano())).Before(start))
		}
	}
}

func TestEachTraceHasOneUser(t *testing.T) {
	r, err := NewRequest(WideShape(512))
	require.NoError(t, err)

	r.UserCount = 1000
	users, byTrace := map[string]bool{}, map[string]string{}
	for range 2 {
		for _, s := range decode(t, r.Next(time.Now())) {
			user, trace := s.GetAttributes()[4].GetValue().GetStringValue(), string(s.GetTraceId())
			require.Contains(t, []string{"", user}, byTrace[trace])
			byTrace[trace], users[user] = user, true
		}
	}
	require.Len(t, byTrace, 128)
	require.Greater(t, len(users), 100)

	last := TraceAt(r.Base(1), 63)
	require.Contains(t, byTrace, string(last[:]))
}

func TestSDKShapeSpreadsTracesOverFourRequests(t *testing.T) {
	r, err := NewRequest(SDKShape(64))
	require.NoError(t, err)

	requests := map[string][]int{} // by trace, one element per span
	for i := range 8 {
		body := r.Next(time.Now())
		var m collectortracev1.ExportTraceServiceRequest
		require.NoError(t, proto.Unmarshal(body, &m))
		require.Len(t, m.GetResourceSpans(), 1)
		spans := decode(t, body)
		require.Len(t, spans, 64)

		for _, s := range spans {
			requests[string(s.GetTraceId())] = append(requests[string(s.GetTraceId())], i%4)
		}
	}
	require.Len(t, requests, 8*64/SpansPerTrace)

	for _, got := range requests {
		require.Equal(t, []int{0, 0, 1, 1, 2, 2, 3, 3}, got)
	}
}
