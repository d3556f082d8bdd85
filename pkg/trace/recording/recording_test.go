package recording

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

const (
	otlpJSON = `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"cart"}}]},"scopeSpans":[{"spans":[
{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"00000000000000a1","name":"add","kind":2,"startTimeUnixNano":"1767225600000001000","endTimeUnixNano":"1767225600000005000"},
{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"00000000000000a2","parentSpanId":"00000000000000a1","name":"get","kind":3,
 "startTimeUnixNano":"1767225600000002000","endTimeUnixNano":"1767225600000003000","status":{"code":2}}]}]}]}`

	jaegerJSON = `{"data":[{"traceID":"5b8efff798038103d269b633813fc60c","spans":[
{"traceID":"5b8efff798038103d269b633813fc60c","spanID":"a1","operationName":"add","references":[],"startTime":1767225600000001,"duration":4,
 "tags":[{"key":"span.kind","type":"string","value":"server"},{"key":"http.response.status_code","type":"int64","value":200}],"processID":"p1"},
{"traceID":"5b8efff798038103d269b633813fc60c","spanID":"a2","operationName":"get",
 "references":[{"refType":"FOLLOWS_FROM","traceID":"5b8efff798038103d269b633813fc60c","spanID":"a1"},{"refType":"CHILD_OF","traceID":"5b8efff798038103d269b633813fc60c","spanID":"a1"}],
 "startTime":1767225600000002,"duration":1,"tags":[{"key":"span.kind","value":"client"},{"key":"error","type":"bool","value":true}],
 "logs":[{"timestamp":1767225600000002,"fields":[{"key":"event","type":"string","value":"retry"}]}],"processID":"p1"}],
"processes":{"p1":{"serviceName":"cart","tags":[{"key":"host.name","type":"string","value":"a"}]}}}]}`

	zipkinJSON = `[{"traceId":"5b8efff798038103d269b633813fc60c","id":"a1","name":"add","kind":"SERVER","timestamp":1767225600000001,"duration":4,"localEndpoint":{"serviceName":"cart"}},
{"traceId":"5b8efff798038103d269b633813fc60c","id":"a2","parentId":"a1","name":"get","kind":"CLIENT","timestamp":1767225600000002,"duration":1,"tags":{"error":"true"},"localEndpoint":{"serviceName":"cart"}}]`
)

func frames(messages ...string) string {
	var b []byte
	for _, m := range messages {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(m))), m...)
	}
	return string(b)
}

func compressed(text string) string {
	w, _ := zstd.NewWriter(nil)
	return string(w.EncodeAll([]byte(text), nil))
}

func protobuf(t testing.TB) string {
	b, _, err := otlp.Transcode(nil, otlp.SignalTraces, []byte(otlpJSON), otlpfile.MaxBytes)
	require.NoError(t, err)
	return string(b)
}

func TestFormats(t *testing.T) {
	trace := strings.TrimSuffix(strings.TrimPrefix(jaegerJSON, `{"data":[`), "]}")
	for name, text := range map[string]string{
		"OTLP in JSON":               otlpJSON,
		"lines of JSON":              strings.ReplaceAll(otlpJSON, "\n", "") + "\n" + strings.ReplaceAll(otlpJSON, "\n", "") + "\n",
		"OTLP in protobuf":           protobuf(t),
		"frames":                     frames(protobuf(t), "", protobuf(t)),
		"compressed lines":           compressed("\n" + otlpJSON + "\n"),
		"compressed frames":          compressed(frames(protobuf(t))),
		"frames that are compressed": frames(compressed(otlpJSON), compressed(protobuf(t))),
		"Jaeger response":            jaegerJSON,
		"Jaeger trace":               trace,
		"Jaeger list":                "[" + trace + "]",
		"Zipkin":                     zipkinJSON,
	} {
		t.Run(name, func(t *testing.T) {
			var r Recording
			require.NoError(t, r.Add([]byte(text)))
			require.Empty(t, r.Rejected)
			require.Empty(t, r.Warnings)
			all := r.Traces()
			require.Len(t, all, 1)
			require.Len(t, all[0].Spans, 2)
			one, two := &all[0].Spans[0], &all[0].Spans[1]
			require.Equal(t, "cart add, cart get", all[0].Frame(0).String()+", "+all[0].Frame(1).String())
			require.Equal(t, one.ID, two.Parent)
			require.Equal(t, []uint64{1767225600000001000, 4000, 1000}, []uint64{one.Start, one.End - one.Start, two.End - two.Start})
			require.Equal(t, []uint8{otlp.KindServer, otlp.KindClient, otlp.StatusError}, []uint8{one.Kind, two.Kind, two.Status})
			require.Empty(t, all[0].Tree.Findings)
		})
	}
}

func TestProtobufThatResemblesJSON(t *testing.T) {
	for _, pad := range []int{'{', '['} {
		var b []byte
		for n := 0; len(b) != pad+2; n++ {
			text := `{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"00000000000000a1","name":"` +
				strings.Repeat("x", n) + `"}]}]}]}`
			var err error
			b, _, err = otlp.Transcode(nil, otlp.SignalTraces, []byte(text), otlpfile.MaxBytes)
			require.NoError(t, err)
		}
		require.EqualValues(t, pad, b[1])
		var r Recording
		require.NoError(t, r.Add(b))
		require.Len(t, r.Traces(), 1)
	}
}

func TestJaegerFieldMapping(t *testing.T) {
	var r Recording
	require.NoError(t, r.Add([]byte(jaegerJSON)))
	one, two := &r.Traces()[0].Spans[0], &r.Traces()[0].Spans[1]
	status, ok := one.Request.SpanAttr(&one.Span, "http.response.status_code")
	n, isInt := status.Int()
	require.True(t, ok && isInt && n == 200)

	host, _ := one.Request.ResourceAttr(one.Resource, "host.name")
	require.Equal(t, "a", host.Text())

	for e := range two.Request.Events(&two.Span) {
		require.Equal(t, "retry", two.Request.Text(e.Name))
	}
	require.EqualValues(t, 1, two.Links)

	for linked := range r.Traces()[0].Linked(1) {
		require.Equal(t, one.ID, linked)
	}
}

func TestInvalidSpansAreReported(t *testing.T) {
	for text, want := range map[string]string{
		strings.Replace(otlpJSON, `"spanId":"00000000000000a2"`, `"spanId":"a2"`, 1): "span_id",
		strings.Replace(jaegerJSON, `"spanID":"a2"`, `"spanID":"?!"`, 1):             "span_id",
	} {
		var r Recording
		require.NoError(t, r.Add([]byte(text)))
		require.Len(t, r.Traces()[0].Spans, 1)
		require.Len(t, r.Rejected, 1)
		require.Contains(t, r.Rejected[0].Path, want)
	}
}

func TestFileWithoutValidRecordIsRejected(t *testing.T) {
	deep := protobuf(t)
	for range 4 {
		deep = compressed(deep)
	}

	for text, want := range map[string]string{
		"{":                       "line 1: unexpected EOF",
		`{"resourceSpans": 3}`:    "line 1: ",
		`{"data": 3}`:             "line 1: not an OTLP",
		`[3]`:                     "line 1: element 1: not an OTLP",
		protobuf(t)[:50]:          "byte 0: truncated or invalid protobuf",
		"\x00":                    "byte 0: length prefix truncated to 1 of 4 bytes",
		"\x00\x00\x00\x09abc":     "byte 0: length 9 exceeds the remaining 3 bytes",
		compressed(otlpJSON)[:40]: "decompress: ",
		deep:                      "more than 3 nested compressed streams",
	} {
		var r Recording
		require.ErrorContains(t, r.Add([]byte(text)), want)
		require.Empty(t, r.Requests)
	}
}

func TestDuplicateWithLatestEndWins(t *testing.T) {
	var r Recording
	require.NoError(t, r.Add([]byte(strings.Replace(otlpJSON, "5600000005000", "5600000000000", 1))))
	require.NoError(t, r.Add([]byte(otlpJSON)))
	all := r.Traces()
	require.Equal(t, 2, all[0].Duplicates)
	require.EqualValues(t, 1767225600000005000, all[0].Spans[0].End)
}

func FuzzAdd(f *testing.F) {
	for _, text := range []string{
		otlpJSON, jaegerJSON, zipkinJSON, protobuf(f), frames(protobuf(f)), compressed(otlpJSON), frames(compressed(zipkinJSON)), "[{}]", "[]", "null",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Recording
		if r.Add(b) != nil {
			require.Empty(t, r.Requests)
			return
		}

		spans := 0
		for _, trace := range r.Traces() {
			require.False(t, trace.ID.IsZero())
			spans += len(trace.Spans) + trace.Duplicates
			for i := range trace.Spans {
				require.False(t, trace.Spans[i].ID.IsZero())

				for range trace.Linked(int32(i)) {
					break
				}
			}
		}

		total := 0
		for _, request := range r.Requests {
			total += len(request.Spans)
		}
		require.Equal(t, total, spans)
	})
}
