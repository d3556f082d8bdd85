package partition

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	collectorlogsv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectormetricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// item is one of a request, with the key that decides on its share.
type item struct{ key, resource, name string }

func resource(service string) *resourcev1.Resource {
	return &resourcev1.Resource{Attributes: []*commonv1.KeyValue{
		{Key: "service.name", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: service}}},
	}}
}

func service(r *resourcev1.Resource) string { return r.GetAttributes()[0].GetValue().GetStringValue() }

// signals make a request of items, and tell what is in one. Items of one resource come together.
var signals = map[handoffv1.Signal]struct {
	write func([]item) proto.Message
	read  func(*testing.T, []byte) []item
}{
	handoffv1.Signal_SIGNAL_TRACES: {func(all []item) proto.Message {
		m := &collectorv1.ExportTraceServiceRequest{}
		for _, i := range all {
			m.ResourceSpans = append(m.ResourceSpans, &tracev1.ResourceSpans{Resource: resource(i.resource), ScopeSpans: []*tracev1.ScopeSpans{{
				Spans: []*tracev1.Span{{TraceId: fmt.Appendf(nil, "%016s", i.key), SpanId: []byte("spanspan"), Name: i.name}},
			}}})
		}
		return m
	}, func(t *testing.T, b []byte) (all []item) {
		var m collectorv1.ExportTraceServiceRequest
		require.NoError(t, proto.Unmarshal(b, &m))
		for _, r := range m.GetResourceSpans() {
			for _, s := range r.GetScopeSpans()[0].GetSpans() {
				all = append(all, item{string(s.GetTraceId()[16-1:]), service(r.GetResource()), s.GetName()})
			}
		}
		return all
	}},
	handoffv1.Signal_SIGNAL_LOGS: {func(all []item) proto.Message {
		m := &collectorlogsv1.ExportLogsServiceRequest{}
		for _, i := range all {
			m.ResourceLogs = append(m.ResourceLogs, &logsv1.ResourceLogs{Resource: resource(i.resource), ScopeLogs: []*logsv1.ScopeLogs{{
				LogRecords: []*logsv1.LogRecord{{EventName: i.name}},
			}}})
		}
		return m
	}, func(t *testing.T, b []byte) (all []item) {
		var m collectorlogsv1.ExportLogsServiceRequest
		require.NoError(t, proto.Unmarshal(b, &m))
		for _, r := range m.GetResourceLogs() {
			for _, l := range r.GetScopeLogs()[0].GetLogRecords() {
				all = append(all, item{service(r.GetResource()), service(r.GetResource()), l.GetEventName()})
			}
		}
		return all
	}},
	handoffv1.Signal_SIGNAL_METRICS: {func(all []item) proto.Message {
		m := &collectormetricsv1.ExportMetricsServiceRequest{}
		for _, i := range all {
			m.ResourceMetrics = append(m.ResourceMetrics, &metricsv1.ResourceMetrics{Resource: resource(i.resource), ScopeMetrics: []*metricsv1.ScopeMetrics{{
				Metrics: []*metricsv1.Metric{{Name: i.name, Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{}}}}}},
			}}})
		}
		return m
	}, func(t *testing.T, b []byte) (all []item) {
		var m collectormetricsv1.ExportMetricsServiceRequest
		require.NoError(t, proto.Unmarshal(b, &m))
		for _, r := range m.GetResourceMetrics() {
			for _, s := range r.GetScopeMetrics()[0].GetMetrics() {
				for range s.GetGauge().GetDataPoints() {
					all = append(all, item{service(r.GetResource()), service(r.GetResource()), s.GetName()})
				}
			}
		}
		return all
	}},
}

// TestABatchIsDividedWithoutLossAndEachKeyIsInOneShare also reads every part again, which must give the same bytes, and
// divides for a sender that has restarted, which must give the same parts.
func TestABatchIsDividedWithoutLossAndEachKeyIsInOneShare(t *testing.T) {
	for signal, of := range signals {
		t.Run(signal.String(), func(t *testing.T) {
			owner := map[string]string{}
			first, position := newCutter(signal), uint64(0)
			rapid.Check(t, func(rt *rapid.T) {
				var all []item
				for i := range rapid.IntRange(1, 30).Draw(rt, "items") {
					all = append(all, item{
						resource: rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}).Draw(rt, "service"),
						key:      rapid.SampledFrom([]string{"1", "2", "3", "4", "5", "6"}).Draw(rt, "trace"), name: fmt.Sprint(i),
					})
				}
				payload, err := proto.Marshal(of.write(all))
				require.NoError(t, err)
				want := of.read(t, payload)
				position++
				done := 0
				parts := func(c *cutter) (out []handoff.Batch) {
					c.cut(handoff.Batch{
						Sender: "log", Position: position, Items: len(all), Signal: signal, Tenant: "shop", Payload: payload, Done: func() { done++ },
						Read: func(context.Context) ([]byte, error) { return payload, nil },
					})
					for p := c.next(); p != nil; p = c.next() {
						out = append(out, p.Batch)
						c.take()
					}
					return out
				}
				var got []item
				restarted := newCutter(signal)
				again := parts(&restarted)
				mine := parts(&first)
				for i, p := range mine {
					items := of.read(t, p.Payload)
					require.Len(t, items, p.Items)
					for _, i := range items {
						if owner[i.key] == "" {
							owner[i.key] = p.Sender
						}
						require.Equal(t, owner[i.key], p.Sender, "share of %s", i.key)
					}
					got = append(got, items...)
					once, err := p.Read(t.Context())
					require.NoError(t, err)
					require.Equal(t, p.Payload, once)
					require.Equal(t, []any{p.Sender, p.Payload}, []any{again[i].Sender, again[i].Payload})
				}
				require.ElementsMatch(t, want, got)
				for _, p := range mine {
					require.Zero(t, done)
					p.Done()
				}
				require.Equal(t, 1, done, "the batch is done with its last part")
			})
			require.Greater(t, len(owner), 4)
		})
	}
}

func TestABatchOfOneShareIsHandedOnAsItIs(t *testing.T) {
	payload, err := proto.Marshal(signals[handoffv1.Signal_SIGNAL_LOGS].write([]item{{resource: "a"}, {resource: "a"}}))
	require.NoError(t, err)
	for _, payload := range [][]byte{payload, []byte("this is no request")} {
		c := newCutter(handoffv1.Signal_SIGNAL_LOGS)
		c.cut(handoff.Batch{Sender: "log", Position: 1, Items: 2, Payload: payload, Digest: 7})
		require.Len(t, c.parts, 1)
		require.Same(t, &payload[0], &c.next().Payload[0])
		require.EqualValues(t, 7, c.next().Digest)
	}
}

func TestSharesAreEvenAndFewMoveWhenAProcessGoes(t *testing.T) {
	for n := 2; n <= 30; n++ {
		var names []string
		for i := range n {
			names = append(names, fmt.Sprintf("10.0.0.%d:7403", i))
		}
		load := make([]int, n)
		all := homes(names)
		for _, at := range all {
			load[at]++
		}
		require.LessOrEqual(t, slices.Max(load)-slices.Min(load), 1, "%d processes", n)
		away := substitutes(names, func(i int) bool { return i != 1 })
		for share, at := range all {
			if at == 1 {
				require.NotEqual(t, 1, away[share])
			} else {
				require.Equal(t, at, away[share], "who is there keeps what it has")
			}
		}
		require.Equal(t, all, substitutes(names, func(int) bool { return false }), "the probes may be wrong")
		moved := 0
		for share, at := range homes(slices.Delete(slices.Clone(names), n-1, n)) {
			if at != all[share] {
				moved++
			}
		}
		require.LessOrEqual(t, moved, load[n-1]+Shares/3, "%d processes", n)
	}
}
