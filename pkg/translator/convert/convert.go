// Package convert translates the JSON of telemetry backends to OTLP. It detects these formats:
//
//	Jaeger      {"data": [trace]} of the UI and /api/traces, or one trace
//	Jaeger v3   {"result": {"resourceSpans": …}}
//	Tempo       {"batches": …} of /api/traces, and {"trace": …} of /api/v2/traces
//	Prometheus  {"data": {"resultType": "matrix", …}} with raw series, or only the list of series
//	ClickHouse  rows of the Collector's clickhouseexporter, as JSONEachRow or JSON
package convert

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/triflow/triflow/pkg/translator/jaeger"
)

// ErrUnknownFormat reports a JSON document that has none of the supported formats.
var ErrUnknownFormat = errors.New("not an OTLP export request, or an export of Jaeger, Zipkin, Tempo, Prometheus or ClickHouse")

// WriteJSON converts one well-formed JSON document, which it does not retain. If elements of a list
// are invalid, it converts the other elements and returns an error.
func (w *Writer) WriteJSON(text []byte) error {
	const maxEnvelopes = 3

	return w.writeJSON(text, maxEnvelopes)
}

// writeJSON removes up to the given number of arrays and objects that surround the telemetry.
func (w *Writer) writeJSON(text []byte, envelopes int) error {
	if envelopes < 0 {
		return ErrUnknownFormat
	}
	if bytes.HasPrefix(text, []byte("[")) {
		return w.writeArray(text, envelopes)
	}

	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return ErrUnknownFormat
	}

	has := func(key string) bool { return fields[key] != nil }

	switch {
	case has("spans") && has("processes"):
		traces, err := jaeger.Read(fmt.Appendf(nil, "[%s]", text))
		if err != nil {
			return err
		}
		return w.WriteTraces(traces)
	case has("batches"), has("resourceSpans"):
		traces, err := parseTraces(text)
		if err != nil {
			return err
		}
		return w.WriteTraces(traces)
	case has("resultType"):
		matrix, err := parseMatrix(text)
		if err != nil {
			return err
		}
		return w.WriteMatrix(matrix)
	case has("SpanName"), has("MetricName"), has("Body") && has("Timestamp"):
		return w.WriteRow(text)
	}

	for _, key := range []string{"data", "result", "trace"} {
		if has(key) {
			return w.writeJSON(fields[key], envelopes-1)
		}
	}
	return ErrUnknownFormat
}

func (w *Writer) writeArray(text []byte, envelopes int) error {
	var elements []json.RawMessage
	if err := json.Unmarshal(text, &elements); err != nil {
		return err
	}

	if len(elements) > 0 && isSeries(elements[0]) {
		matrix, err := parseSeries(text)
		if err != nil {
			return err
		}
		return w.WriteMatrix(matrix)
	}

	var firstErr error
	invalid := 0

	for i, element := range elements {
		if err := w.writeJSON(element, envelopes-1); err != nil {
			invalid++
			if firstErr == nil {
				firstErr = fmt.Errorf("element %d: %w", i+1, err)
			}
		}
	}

	if invalid > 1 {
		return fmt.Errorf("%d of %d elements are invalid, such as %w", invalid, len(elements), firstErr)
	}
	return firstErr
}
