package senderstats_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

func TestSenderFields(t *testing.T) {
	b := newTracker(10)
	r := resourceSpans("cart", span(start), span(start))
	r.Resource.Attributes = append(r.Resource.Attributes, stringAttr("telemetry.sdk.language", "go"),
		stringAttr("telemetry.sdk.name", "opentelemetry"), stringAttr("telemetry.sdk.version", "1.47.0"))
	in := senderstats.Batch{Tenant: "acme", Address: "10.0.0.1", Credential: "1a2b3c4d", Request: request(t, r, r)}
	require.Empty(t, b.Record(start, in))
	require.Empty(t, b.Record(start.Add(time.Minute), in))
	require.Empty(t, b.Record(start.Add(time.Second), in), "the clock was set back")

	s := onlySender(t, b, start)
	require.Equal(t, handoffv1.Signal_SIGNAL_TRACES, s.GetSignal())
	require.Equal(t, []string{"acme", "cart", "go opentelemetry 1.47.0", "10.0.0.1", "1a2b3c4d"},
		[]string{s.GetTenant(), s.GetService(), s.GetSdk(), s.GetAddress(), s.GetCredential()})
	require.True(t, s.GetFirstTime().AsTime().Equal(start))
	require.True(t, s.GetLastTime().AsTime().Equal(start.Add(time.Minute)))
	require.EqualValues(t, 3, s.GetBatches(), "a request counts as one batch per sender")
	require.EqualValues(t, 12, s.GetAccepted())
	require.Empty(t, s.GetRejected())
	require.Nil(t, s.GetSample())
}

func TestSenderIdentity(t *testing.T) {
	attribute := func(key, value string) func(*senderstats.Batch) {
		return func(b *senderstats.Batch) {
			r := resourceSpans("cart", span(start))
			r.Resource.Attributes = append(r.Resource.Attributes, stringAttr(key, value))
			b.Request = request(t, r)
		}
	}
	for name, change := range map[string]func(*senderstats.Batch){
		"tenant":         func(b *senderstats.Batch) { b.Tenant = "other" },
		"address":        func(b *senderstats.Batch) { b.Address = "10.0.0.2" },
		"credential":     func(b *senderstats.Batch) { b.Credential = "1" },
		"field boundary": func(b *senderstats.Batch) { b.Tenant, b.Address = "default1", "0.0.0.1" },
		"service":        func(b *senderstats.Batch) { b.Request = request(t, resourceSpans("stock", span(start))) },
		"language":       attribute("telemetry.sdk.language", "go"),
		"sdk":            attribute("telemetry.sdk.name", "go"),
		"version":        attribute("telemetry.sdk.version", "go"),
	} {
		t.Run(name, func(t *testing.T) {
			b := newTracker(10)
			in := batch(t, resourceSpans("cart", span(start)))
			b.Record(start, in)
			change(&in)
			b.Record(start, in)
			require.Len(t, senders(t, b, start), 2)
		})
	}
}

func TestMissingServiceName(t *testing.T) {
	b := newTracker(10)
	b.Record(start, batch(t, &tracev1.ResourceSpans{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span(start)}}}}))
	b.Record(start, batch(t, resourceSpans("unknown_service", span(start))))
	b.Record(start, batch(t, resourceSpans("empty")))
	require.Equal(t, "unknown_service", onlySender(t, b, start).GetService())
}

func TestLongNameIsTruncated(t *testing.T) {
	b := newTracker(10)
	b.Record(start, batch(t, resourceSpans(strings.Repeat("é", 127)+"aé and more", span(start))))
	b.Record(start, batch(t, resourceSpans(strings.Repeat("é", 127)+"aé or less", span(start))))
	require.Equal(t, strings.Repeat("é", 127)+"a", onlySender(t, b, start).GetService())
}

func TestLeastRecentSenderIsEvicted(t *testing.T) {
	b := newTracker(2)
	for i, service := range []string{"a", "b", "a", "c"} {
		b.Record(start.Add(time.Duration(i)*time.Second), batch(t, resourceSpans(service, span(start))))
	}
	require.Equal(t, []string{"c", "a"}, services(senders(t, b, start)))
	require.EqualValues(t, 1, b.Evicted("default"))
}

func TestRejectedItemsAreReported(t *testing.T) {
	b := newTracker(10)
	bad := &tracev1.Span{TraceId: []byte("short"), SpanId: []byte("01234567")}
	worse := &tracev1.Span{TraceId: []byte("0123456789abcdef")}
	in := batch(t, resourceSpans("cart", span(start), bad, worse, bad), resourceSpans("stock", span(start)))
	in.Item = func(r otlp.Rejection) string { return r.Violation.String() + strings.Repeat("x", 5000) }
	found := b.Record(start, in)

	const path = "resource_spans[0].scope_spans[0].spans[2].span_id"
	all := senders(t, b, start)
	require.Equal(t, []string{"stock", "cart"}, services(all))
	require.Empty(t, all[0].GetRejected())
	cart := all[1]
	require.EqualValues(t, 1, cart.GetAccepted())
	require.Len(t, cart.GetRejected(), 2)
	require.Equal(t, "span_id", cart.GetRejected()[0].GetReason())
	require.EqualValues(t, 1, cart.GetRejected()[0].GetItems())
	require.Equal(t, "trace_id", cart.GetRejected()[1].GetReason())
	require.EqualValues(t, 2, cart.GetRejected()[1].GetItems())
	require.Equal(t, []string{"span_id", path, "missing, want 8 bytes"},
		[]string{cart.GetSample().GetReason(), cart.GetSample().GetPath(), cart.GetSample().GetText()})
	require.Len(t, cart.GetSample().GetItem(), 4096)
	require.InDelta(t, 0.25, cart.GetQuality().GetAccuracy(), 1e-9)

	require.Len(t, found, 2)
	require.Equal(t, fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, Kind: fault.Validation, Tenant: "default", Subject: "default/cart",
		Signal: handoffv1.Signal_SIGNAL_TRACES, Items: 1, Text: path + ": missing, want 8 bytes, from 10.0.0.1",
	}, found[1])
}

func TestSamplesPerRequestAreBounded(t *testing.T) {
	b := newTracker(100)
	var sources []*tracev1.ResourceSpans

	for i := range 50 {
		sources = append(sources, resourceSpans(label(i), span(start), &tracev1.Span{TraceId: []byte("short"), SpanId: []byte("01234567")}))
	}
	require.Len(t, b.Record(start, batch(t, sources...)), 50)

	samples := 0
	for _, s := range senders(t, b, start) {
		require.Len(t, s.GetRejected(), 1)
		require.Equal(t, "trace_id", s.GetRejected()[0].GetReason())
		if s.GetSample() != nil {
			samples++
		}
	}
	require.Equal(t, 4, samples)
}

func TestRejectedRequestSkipsLagAndSequence(t *testing.T) {
	b := newTracker(10)
	in := batch(t, sequenced(1, 5))
	in.Rejected = "rate"
	require.Empty(t, b.Record(start, in))
	in.Rejected = ""
	require.Empty(t, b.Record(start, in), "the retry is not a duplicate")

	s := onlySender(t, b, start)
	require.EqualValues(t, 5, s.GetAccepted())
	require.Equal(t, "rate", s.GetRejected()[0].GetReason())
	require.EqualValues(t, 5, s.GetRejected()[0].GetItems())
	require.EqualValues(t, 5, s.GetLag().GetItems())
	require.InDelta(t, 1, s.GetQuality().GetAccuracy(), 0, "the items are valid")
}

func TestItemsAreCountedOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := newTracker(100)
		var good, bad uint64
		for range rapid.IntRange(1, 5).Draw(t, "batches") {
			var sources []*tracev1.ResourceSpans
			for range rapid.IntRange(0, 8).Draw(t, "sources") {
				r := resourceSpans(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "service"))
				for range rapid.IntRange(0, 5).Draw(t, "spans") {
					s := span(start)
					if rapid.Bool().Draw(t, "bad") {
						s.SpanId = nil
						bad++
					} else {
						good++
					}

					r.ScopeSpans[0].Spans = append(r.ScopeSpans[0].Spans, s)
				}

				sources = append(sources, r)
			}
			b.Record(start, batch(t, sources...))
		}
		var accepted, rejected uint64
		for _, s := range senders(t, b, start) {
			accepted += s.GetAccepted()
			for _, r := range s.GetRejected() {
				rejected += r.GetItems()
			}
		}
		require.Equal(t, good, accepted)
		require.Equal(t, bad, rejected)
	})
}

func TestConcurrentUse(t *testing.T) {
	b := newTracker(20)
	const workers, batches = 8, 100
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			in := batch(t, resourceSpans(label(w), span(start)), resourceSpans("shared", span(start)))
			for range batches {
				b.Record(start, in)
				b.RecordDelivery(handoffv1.Signal_SIGNAL_TRACES, time.Second)
			}
			b.ServiceStats(start, senderstats.Query{})
			b.Expire(start)
			_, _, err := b.List(start, senderstats.Query{Limit: 3})
			require.NoError(t, err)
		})
	}
	wg.Wait()

	for _, s := range senders(t, b, start) {
		want := uint64(batches)
		if s.GetService() == "shared" {
			want *= workers
		}
		require.Equal(t, want, s.GetAccepted())
	}
}

// manySources returns a request with n resources, as an OpenTelemetry Collector would send.
func manySources(t require.TestingT, n int) senderstats.Batch {
	var sources []*tracev1.ResourceSpans
	for i := range n {
		r := resourceSpans(label(i), span(start), span(start), span(start))
		r.Resource = &resourcev1.Resource{Attributes: append([]*commonv1.KeyValue{
			stringAttr("telemetry.sdk.language", "go"), stringAttr("telemetry.sdk.name", "opentelemetry"), stringAttr("telemetry.sdk.version", "1.47.0"),
		}, r.GetResource().GetAttributes()...)}
		sources = append(sources, r)
	}
	return batch(t, sources...)
}

func TestKnownSenderDoesNotAllocate(t *testing.T) {
	b := newTracker(1000)
	in := manySources(t, 100)
	in.Request.Sources()[0].Sequences = []otlp.Sequence{{Stream: []byte(stream), First: 1, Count: 3}}
	b.Record(start, in)

	first := uint64(1)
	require.Zero(t, testing.AllocsPerRun(50, func() {
		first += 3
		in.Request.Sources()[0].Sequences[0].First = first
		b.Record(start, in)
	}))
}

func BenchmarkRecord(b *testing.B) {
	tracker := newTracker(5000)
	in := manySources(b, 1000)
	tracker.Record(start, in)
	b.ReportAllocs()

	for b.Loop() {
		tracker.Record(start, in)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/1000, "ns/source")
}

func BenchmarkServiceStats(b *testing.B) {
	tracker := newTracker(5000)
	tracker.Record(start, manySources(b, 5000))
	b.ReportAllocs()

	for b.Loop() {
		tracker.ServiceStats(start, senderstats.Query{})
	}
}
