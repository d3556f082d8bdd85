package correlate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	pod            = Entity{"pay", "pay-1"}
	ownID, otherID = strings.Repeat("a1", 16), strings.Repeat("b2", 16)
	during, after  = time.Unix(11, 0), time.Unix(13, 0)
)

func request(id, text string) Trace {
	return Trace{id, []Span{{Entity: pod, ID: "span", Start: time.Unix(10, 0), End: time.Unix(12, 0), Text: text}}}
}

func TestMethods(t *testing.T) {
	for name, tc := range map[string]struct {
		record Record
		want   Method
	}{
		"ID field":          {Record{TraceID: ownID}, ByTraceID},
		"ID in text":        {Record{Text: "[" + strings.ToUpper(ownID) + "]"}, ByTraceIDInText},
		"instance":          {Record{Entity: pod, Time: during}, ByInstance},
		"zero ID":           {Record{Entity: pod, Time: during, Text: "trace_id=" + strings.Repeat("0", 32)}, ByInstance},
		"hash":              {Record{Entity: pod, Time: during, Text: "md5=" + otherID}, ByInstance},
		"service":           {Record{Entity: Entity{Service: "pay"}, Time: during}, ByService},
		"identifier":        {Record{Time: after, Text: "shipped ORD-7731."}, ByKeywords},
		"one word":          {Record{Time: after, Text: "orders"}, 0},
		"after the span":    {Record{Entity: pod, Time: after}, 0},
		"other instance":    {Record{Entity: Entity{"pay", "pay-2"}, Time: during}, 0},
		"other ID field":    {Record{Entity: pod, Time: during, TraceID: otherID, Text: ownID}, 0},
		"other ID in text":  {Record{Entity: pod, Time: during, Text: `{"traceId": "` + otherID + `"}`}, 0},
		"other traceparent": {Record{Entity: pod, Time: during, Text: "00-" + otherID + "-00f067aa0ba902b7-01"}, 0},
	} {
		var got Method
		for _, m := range Correlate(Input{Trace: request(ownID, "/orders/ORD-7731"), Records: []Record{tc.record}}) {
			got = m.Method
		}
		require.Equal(t, tc.want, got, name)
	}
}

func TestConcurrentRequestsShareConfidence(t *testing.T) {
	for _, n := range []int{1, 2, 10} {
		in := Input{Trace: request(ownID, ""), Records: []Record{{Entity: pod, Time: during}}}
		want := 1 / (float64(n) + backgroundWeight)
		in.Others = slices.Repeat([]Trace{request(otherID, "")}, n-1)
		require.InDelta(t, want, Correlate(in)[0].Confidence, 1e-9, "stored")
		in.Others, in.Concurrency = nil, map[Entity]float64{pod: float64(n), {"pay", "pay-2"}: 50}
		require.InDelta(t, want, Correlate(in)[0].Confidence, 1e-9, "dropped by sampling")
	}
}

func TestKeywordsDistinguishConcurrentRequests(t *testing.T) {
	got := Correlate(Input{
		Trace: request(ownID, "ord-1"), Others: []Trace{request(otherID, "ord-2")},
		Records: []Record{{Entity: pod, Time: during, Text: "paid ord-1"}, {Entity: pod, Time: during, Text: "paid ord-2"}},
	})
	require.Equal(t, Match{Method: ByInstance, SpanID: "span", Confidence: maxInferred, Keywords: []string{"ord-1"}}, got[0])
	require.Less(t, got[1].Confidence, 0.01)
}
