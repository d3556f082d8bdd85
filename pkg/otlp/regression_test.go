package otlp_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// records returns an OTLP/JSON request with one log record per argument.
func records(fields ...string) string {
	return `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{` + strings.Join(fields, `},{`) + `}]}]}]}`
}

func metrics(fields ...string) string {
	return `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{` + strings.Join(fields, `},{`) + `}]}]}]}`
}

// These cases come from bug reports against other OTLP receivers. words lists lowercase substrings
// of the response message, and kept is the expected output.
func TestKnownReceiverBugs(t *testing.T) {
	for name, c := range map[string]struct {
		signal          otlp.Signal
		body, kept      string
		items, rejected int
		words           []string
	}{
		"64-bit precision": {
			body: spans(`"traceId":"5B8EFFF798038103D269B633813FC60C","spanId":"EEE19B7EC3C1B174","endTimeUnixNano":1767225600000000123,` +
				`"attributes":[{"key":"i","value":{"intValue":-9223372036854775808}},{"key":"d","value":{"doubleValue":"2.5"}}]`),
			kept: spans(`"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174","endTimeUnixNano":"1767225600000000123",` +
				`"attributes":[{"key":"i","value":{"intValue":"-9223372036854775808"}},{"key":"d","value":{"doubleValue":2.5}}]`),
			items: 1,
		},
		"base64 IDs": {
			body:  spans(validIDs, `"traceId":"S/kvNXezTaajzpKdAAAAAg==","spanId":"APBnqgAAAAI="`, validIDs+`,"kind":"SPAN_KIND_CLIENT"`),
			kept:  spans(validIDs, validIDs+`,"kind":3`),
			items: 3, rejected: 1, words: []string{"traceid", "hex", "spans[1]"},
		},
		"all-zero IDs": {
			body: spans(
				validIDs+`,"parentSpanId":"0000000000000000","links":[{"traceId":"00000000000000000000000000000000","spanId":"eee19b7ec3c1b174"},{`+validIDs+`}]`,
				`"traceId":"00000000000000000000000000000000","spanId":"eee19b7ec3c1b174"`,
				`"traceId":"5b8efff798038103d269b633813fc60c","spanId":""`,
			),
			kept:  spans(validIDs + `,"links":[{` + validIDs + `}]`),
			items: 3, rejected: 2, words: []string{"traceid", "spanid", "zero", "warning", "links[0]", "parentspanid"},
		},
		"end before start": {
			body:  spans(validIDs+`,"startTimeUnixNano":"9","endTimeUnixNano":"8"`, validIDs+`,"startTimeUnixNano":"9","endTimeUnixNano":"0"`, validIDs),
			kept:  spans(validIDs+`,"startTimeUnixNano":9,"endTimeUnixNano":8`, validIDs+`,"startTimeUnixNano":9,"endTimeUnixNano":0`, validIDs),
			items: 3,
		},
		"Latin-1 byte": {
			body:  spans(validIDs, validIDs+",\"attributes\":[{\"key\":\"agent\",\"value\":{\"stringValue\":\"na\xefve\"}}]"),
			kept:  spans(validIDs, validIDs+`,"attributes":[{"key":"agent","value":{"stringValue":"na`+"\uFFFD"+`ve"}},{"key":"triflow.quality","value":{"stringValue":"invalid_utf8"}}]`),
			items: 2, words: []string{"warning", "utf-8", "spans[1].attributes[0].value.stringvalue"},
		},
		"unknown field": {
			body:  spans(validIDs + `,"later":[{"a":null}],"attributes":[{"key":"k","value":{"decimalValue":"1.0"}}]`),
			kept:  spans(validIDs + `,"attributes":[{"key":"k","value":{}}]`),
			items: 1,
		},
		"snake_case keys": {
			body:  strings.NewReplacer("resourceSpans", "resource_spans", "scopeSpans", "scope_spans", "traceId", "trace_id", "spanId", "span_id").Replace(spans(validIDs)),
			kept:  spans(validIDs),
			items: 1,
		},
		"non-finite values and inconsistent histograms": {
			signal: otlp.SignalMetrics,
			body: metrics(`"name":"queue","gauge":{"dataPoints":[{"asDouble":"NaN"},{"asDouble":"-Infinity"},{"flags":1}]}`,
				`"name":"wait","histogram":{"dataPoints":[{"count":2,"bucketCounts":[1,1],"explicitBounds":[1]},{"count":2,"bucketCounts":[2],"explicitBounds":[1]}]}`),
			kept: metrics(`"name":"queue","gauge":{"dataPoints":[{"asDouble":"NaN"},{"asDouble":"-Infinity"},{"flags":1}]}`,
				`"name":"wait","histogram":{"dataPoints":[{"count":2,"bucketCounts":[1,1],"explicitBounds":[1]}]}`),
			items: 5, rejected: 1, words: []string{`resourcemetrics[0].scopemetrics[0].metrics[1].histogram.datapoints[1].bucketcounts: metric "wait": 1 bucket counts, want 2 for 1 bounds`},
		},
		"inconsistent exponential histograms": {
			signal: otlp.SignalMetrics,
			body: metrics(
				`"name":"none","exponentialHistogram":{"dataPoints":[{"count":0,"zeroCount":0}]}`,
				`"name":"zero","exponentialHistogram":{"dataPoints":[{"count":3,"zeroCount":3}]}`,
				`"name":"both","exponentialHistogram":{"dataPoints":[{"count":"6","zeroCount":1,"positive":{"bucketCounts":["2",0]},"negative":{"bucketCounts":[3]}}]}`,
				`"name":"wrong","exponentialHistogram":{"dataPoints":[{"count":4,"positive":{"bucketCounts":[1]}}]}`),
			kept: metrics(
				`"name":"none","exponentialHistogram":{"dataPoints":[{"count":0,"zeroCount":0}]}`,
				`"name":"zero","exponentialHistogram":{"dataPoints":[{"count":3,"zeroCount":3}]}`,
				`"name":"both","exponentialHistogram":{"dataPoints":[{"count":"6","zeroCount":1,"positive":{"bucketCounts":["2",0]},"negative":{"bucketCounts":[3]}}]}`,
				`"name":"wrong","exponentialHistogram":{"dataPoints":[]}`),
			items: 4, rejected: 1, words: []string{`metrics[3].exponentialhistogram.datapoints[0].count: metric "wrong": count is 4, want 1, the sum of its bucket counts`},
		},
		"uncommon body types": {
			signal: otlp.SignalLogs,
			body: records(`"body":{"kvlistValue":{"values":[{"key":"a"}]}}`, `"body":{"arrayValue":{"values":[{}]}}`, `"body":{"bytesValue":"/w=="}`,
				`"body":{}`, `"body":{"intValue":null}`, `"eventName":"e"`, `"severityNumber":99`,
				`"body":{"boolValue":true}`, `"body":{"intValue":"-7"}`, `"body":{"doubleValue":0.5}`, `"body":{"stringValue":"plain"},"severityText":"warning"`,
				`"body":{"stringValue":""},"attributes":[{"key":"list","value":{"arrayValue":{}}},{"key":"nothing"},{"key":"k"},{"key":"k"}],"droppedAttributesCount":4`),
			kept: records(`"body":{"kvlistValue":{"values":[{"key":"a"}]}}`, `"body":{"arrayValue":{"values":[{}]}}`, `"body":{"bytesValue":"_w"}`,
				`"body":{}`, `"body":{}`, `"eventName":"e"`, `"severityNumber":99`,
				`"body":{"boolValue":true}`, `"body":{"intValue":-7}`, `"body":{"doubleValue":"0.5"}`, `"body":{"stringValue":"plain"},"severityText":"warning"`,
				`"body":{"stringValue":""},"attributes":[{"key":"list","value":{"arrayValue":{}}},{"key":"nothing"},{"key":"k"},{"key":"k"}],"droppedAttributesCount":4`),
			items: 12,
		},
		"negative timestamp": {
			signal: otlp.SignalLogs,
			body:   records(`"timeUnixNano":"0","observedTimeUnixNano":"5"`, `"timeUnixNano":"-1"`, `"timeUnixNano":-7`, `"timeUnixNano":"7258118400000000000"`, ``),
			kept:   records(`"timeUnixNano":"0","observedTimeUnixNano":"5"`, `"timeUnixNano":"7258118400000000000"`, ``),
			items:  5, rejected: 2, words: []string{`resourcelogs[0].scopelogs[0].logrecords[1].timeunixnano: "-1", want an integer from 0 to 18446744073709551615; and 1 more`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, itemErrs, err := otlp.Transcode(nil, c.signal, []byte(c.body), limit)
			require.NoError(t, err)
			var r otlp.Request
			require.NoError(t, r.Scan(c.signal, b, itemErrs))
			require.Equal(t, []int{c.items, c.rejected}, []int{r.Items, r.Rejected})
			msg := strings.ToLower(r.Message(true))
			for _, word := range c.words {
				require.Contains(t, msg, word)
			}
			require.Equal(t, len(c.words) == 0, msg == "", msg)

			plain, itemErrs, err := otlp.Transcode(nil, c.signal, []byte(c.kept), limit)
			require.NoError(t, err)
			require.Empty(t, itemErrs)

			want := message(c.signal)
			require.NoError(t, proto.Unmarshal(plain, want))
			requireMessage(t, want, r.Sanitized())
		})
	}
}
