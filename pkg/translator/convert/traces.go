package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	// maxSeenSpans is the number of spans after which a Writer forgets the earlier ones.
	maxSeenSpans = 4 << 20

	traceIDBytes, spanIDBytes = 16, 8
)

// WriteTraces writes the spans that were not written before. It may modify them.
func (w *Writer) WriteTraces(traces *tracev1.TracesData) error {
	for _, resource := range traces.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			from, err := newOrigin(resource.GetResource().GetAttributes(), scope.GetScope())
			if err != nil {
				return err
			}

			for _, span := range scope.GetSpans() {
				if err := w.writeSpan(from, span); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (w *Writer) writeSpan(from origin, span *tracev1.Span) error {
	// Backends store a duration. Without a start, the end that they derive from it is in 1970.
	if span.StartTimeUnixNano == 0 {
		span.EndTimeUnixNano = 0
	}

	// In Zipkin's model, a client and a server span share their ID. A later copy may complete a span.
	key := xxhash.Sum64(fmt.Appendf(nil, "%s%s%d %d %d", span.TraceId, span.SpanId, span.Kind, span.StartTimeUnixNano, span.EndTimeUnixNano))
	if _, isDuplicate := w.seenSpans[key]; isDuplicate {
		w.items++
		return nil
	}
	if len(w.seenSpans) == maxSeenSpans {
		clear(w.seenSpans)
	}

	w.seenSpans[key] = struct{}{}

	if w.Sampling != 0 {
		stored := []byte(span.TraceState)
		combined := threshold.ParseState(stored).Threshold.Multiply(w.Sampling)
		span.TraceState = string(threshold.AppendState(nil, stored, threshold.State{Threshold: combined, HasThreshold: true}))
	}
	return w.write(otlp.SignalTraces, from, time.Unix(0, int64(span.StartTimeUnixNano)), span)
}

// parseTraces reads the variants of OTLP/JSON that Tempo, Grafana and Jaeger's API v3 write.
func parseTraces(text []byte) (*tracev1.TracesData, error) {
	var document any
	if err := unmarshalExact(text, &document); err != nil {
		return nil, err
	}
	normalizeTraces(document)

	normalized, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}

	traces := new(tracev1.TracesData)
	return traces, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(normalized, traces)
}

// unmarshalExact is json.Unmarshal without the rounding of large integers.
func unmarshalExact(text []byte, v any) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	return in.Decode(v)
}

// normalizeTraces replaces obsolete field names, and encodes IDs as base64 for protojson.
func normalizeTraces(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			normalizeTraces(child)
		}
	case map[string]any:
		for key, child := range node {
			switch key {
			case "traceId":
				node[key] = base64ID(child, traceIDBytes)
			case "spanId", "parentSpanId":
				node[key] = base64ID(child, spanIDBytes)
			default:
				normalizeTraces(child)
			}
		}

		renameField(node, "batches", "resourceSpans")
		renameField(node, "instrumentationLibrarySpans", "scopeSpans")
		renameField(node, "instrumentationLibrary", "scope")
	}
}

func renameField(object map[string]any, from, to string) {
	if value, ok := object[from]; ok {
		object[to] = value
		delete(object, from)
	}
}

// base64ID converts a hex ID. Both sizes of ID are padded in base64, which tells the encodings apart.
func base64ID(id any, size int) any {
	text, isString := id.(string)
	if !isString || strings.HasSuffix(text, "=") {
		return id
	}
	return base64.StdEncoding.EncodeToString(hexID(text, size))
}

// hexID decodes an ID whose leading zeros may be omitted. An invalid ID gets the wrong length, so
// that validation rejects only its item.
func hexID(text string, size int) []byte {
	if strings.Trim(text, "0") == "" {
		return nil
	}

	id, err := hex.DecodeString(strings.Repeat("0", max(2*size-len(text), 0)) + text)
	if err != nil {
		return []byte{1}
	}
	return id
}
