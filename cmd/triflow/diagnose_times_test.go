package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// healthyExport returns four minutes of requests, each of 50 ms, in one document. The first request has the times first.
func healthyExport(document, span string, times func(start time.Time) string, first string) string {
	spans := []string{fmt.Sprintf(span, 1, first)}

	for second := 1; second < 240; second++ {
		spans = append(spans, fmt.Sprintf(span, second+1, times(time.Date(2026, time.March, 4, 10, 0, second, 0, time.UTC))))
	}

	return fmt.Sprintf(document, strings.Join(spans, ","))
}

func TestSpanWithoutATimeCausesAWarningAndNoPage(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	jaeger := func(first string) string {
		return healthyExport(`{"data":[%s]}`,
			`{"traceID":"%032[1]x","processes":{"p":{"serviceName":"web"}},"spans":[{"traceID":"%032[1]x","spanID":"%016[1]x",`+
				`"operationName":"GET /cart","processID":"p","tags":[{"key":"span.kind","value":"server"}],%[2]s}]}`,
			func(start time.Time) string { return fmt.Sprintf(`"startTime":%d,"duration":50000`, start.UnixMicro()) }, first)
	}
	zipkin := func(first string) string {
		return healthyExport(`[%s]`,
			`{"traceId":"%032[1]x","id":"%016[1]x","name":"GET /cart","kind":"SERVER","localEndpoint":{"serviceName":"web"},%[2]s}`,
			func(start time.Time) string { return fmt.Sprintf(`"timestamp":%d,"duration":50000`, start.UnixMicro()) }, first)
	}
	otlp := func(key, first string) string {
		return healthyExport(`{"`+key+`":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeSpans":[{"spans":[%s]}]}]}`,
			`{"traceId":"%032[1]x","spanId":"%016[1]x","name":"GET /cart","kind":2,%[2]s}`,
			func(start time.Time) string {
				return fmt.Sprintf(`"startTimeUnixNano":"%d","endTimeUnixNano":"%d"`, start.UnixNano(), start.Add(50*time.Millisecond).UnixNano())
			}, first)
	}

	for name, export := range map[string]string{
		"Jaeger without a start":    jaeger(`"startTime":null,"duration":50000`),
		"Jaeger without a duration": jaeger(`"startTime":1772618400000000`),
		"Zipkin without a start":    zipkin(`"duration":50000`),
		"Zipkin without a duration": zipkin(`"timestamp":1772618400000000`),
		"Tempo without a start":     otlp("batches", `"endTimeUnixNano":"50000000"`),
		"OTLP without a start":      otlp("resourceSpans", `"endTimeUnixNano":"1772618400050000000"`),
	} {
		code, stdout, stderr := triflow("diagnose", writeRecording(t, []string{export}))
		require.Zero(t, code, stderr)
		require.Contains(t, stdout, "Read 240 spans from 2026-03-04, 10:00 to 10:04 UTC.", name)
		require.Contains(t, stdout, "No incident", name)
		require.Contains(t, stderr, "1 span without a valid start time or duration, such as 0000000000000001", name)
	}
}

func TestOneEarlierRequestIsNoBaseline(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	export := healthyExport(`[%s]`,
		`{"traceId":"%032[1]x","id":"%016[1]x","name":"GET /cart","kind":"SERVER","localEndpoint":{"serviceName":"web"},%[2]s}`,
		func(start time.Time) string { return fmt.Sprintf(`"timestamp":%d,"duration":50000`, start.UnixMicro()) },
		`"timestamp":1772532000000000,"duration":1`)

	code, stdout, stderr := triflow("diagnose", writeRecording(t, []string{export}))
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "No incident")
}
