package partition

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	collectorlogsv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// item is a span, log record or data point with its partitioning key.
type item struct{ key, resource, name string }

func resource(service string) *resourcev1.Resource {
	return &resourcev1.Resource{Attributes: []*commonv1.KeyValue{
		{Key: "service.name", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: service}}},
	}}
}

func service(r *resourcev1.Resource) string { return r.GetAttributes()[0].GetValue().GetStringValue() }

// signals has an encoder and a decoder of test requests for each signal.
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
}

// Reloading a part and splitting again after a restart must produce the same bytes.
func TestSplitIsLosslessAndDeterministic(t *testing.T) {
	testenv.SkipIfShort(t) // too few cases would run to cover all keys

	for signal, codec := range signals {
		t.Run(signal.String(), func(t *testing.T) {
			owner := map[string]string{}
			first, position := newSplitter(signal, minCount), uint64(0)
			rapid.Check(t, func(rt *rapid.T) {
				var all []item
				for i := range rapid.IntRange(1, 30).Draw(rt, "items") {
					all = append(all, item{
						resource: rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}).Draw(rt, "service"),
						key:      rapid.SampledFrom([]string{"1", "2", "3", "4", "5", "6"}).Draw(rt, "trace"), name: fmt.Sprint(i),
					})
				}

				payload, err := proto.Marshal(codec.write(all))
				require.NoError(t, err)
				want := codec.read(t, payload)
				position++
				done := 0
				parts := func(c *splitter) (out []handoff.Batch) {
					all := c.split(handoff.Batch{
						Sender: "log", Position: position, Items: len(all), Signal: signal, Tenant: "shop", Payload: payload, Done: func() { done++ },
						Reload: func(context.Context) ([]byte, error) { return payload, nil },
					})
					for _, p := range all {
						out = append(out, p.Batch)
					}
					return out
				}
				var got []item
				restarted := newSplitter(signal, minCount)
				afterRestart := parts(restarted)
				beforeRestart := parts(first)

				for i, p := range beforeRestart {
					items := codec.read(t, p.Payload)
					require.Len(t, items, p.Items)

					for _, i := range items {
						if owner[i.key] == "" {
							owner[i.key] = p.Sender
						}
						require.Equal(t, owner[i.key], p.Sender, "partition of %s", i.key)
					}

					got = append(got, items...)
					reloaded, err := p.Reload(t.Context())
					require.NoError(t, err)
					require.Equal(t, p.Payload, reloaded)
					require.Equal(t, []any{p.Sender, p.Payload}, []any{afterRestart[i].Sender, afterRestart[i].Payload})
				}
				require.ElementsMatch(t, want, got)

				for _, p := range beforeRestart {
					require.Zero(t, done)
					p.Done()
				}
				require.Equal(t, 1, done, "the batch completes with its last part")
			})
			require.Greater(t, len(owner), 4)
		})
	}
}

func TestSinglePartitionBatchIsNotCopied(t *testing.T) {
	payload, err := proto.Marshal(signals[handoffv1.Signal_SIGNAL_LOGS].write([]item{{resource: "a"}, {resource: "a"}}))
	require.NoError(t, err)

	for _, payload := range [][]byte{payload, []byte("this is not a request")} {
		c := newSplitter(handoffv1.Signal_SIGNAL_LOGS, minCount)
		parts := c.split(handoff.Batch{Sender: "log", Position: 1, Items: 2, Payload: payload, Checksum: 7})
		require.Len(t, parts, 1)
		require.Same(t, &payload[0], &parts[0].Payload[0])
		require.EqualValues(t, 7, parts[0].Checksum)
	}
}
