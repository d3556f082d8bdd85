package otlpfile

import (
	"bytes"
	"encoding/json"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/translator/zipkin"
)

// zipkinSpans returns the spans of a Zipkin trace, or of a list of traces, as one JSON array. It returns
// nil for other documents.
func zipkinSpans(text []byte) []byte {
	var spans [][]byte

	for _, element := range arrayElements(text) {
		if element[0] != '[' {
			spans = append(spans, element)
		}

		for _, span := range arrayElements(element) {
			spans = append(spans, span)
		}
	}

	for _, span := range spans {
		var keys map[string]json.RawMessage
		if json.Unmarshal(span, &keys) == nil && keys["traceId"] != nil && keys["id"] != nil {
			return append(append([]byte("["), bytes.Join(spans, []byte(","))...), ']')
		}
	}
	return nil
}

// arrayElements returns nil unless text is a JSON array.
func arrayElements(text []byte) (elements []json.RawMessage) {
	if text[0] != '[' || json.Unmarshal(text, &elements) != nil {
		return nil
	}
	return elements
}

func (r *Reader) addZipkin(spans []byte) error {
	body, itemErrs, err := zipkin.Transcode(nil, spans, MaxBytes)
	if err != nil {
		return err
	}

	var in otlp.Request
	if err := in.Scan(otlp.SignalTraces, body, itemErrs); err != nil {
		return err
	}
	if in.Rejected > 0 {
		if err := r.emit(Request{Signal: otlp.SignalTraces, Rejected: in.Rejections(), IsConverted: true}); err != nil {
			return err
		}
	}

	// A search result may cover hours, so its spans are grouped by time like other exports.
	var traces tracev1.TracesData
	if err := proto.Unmarshal(in.Sanitized(), &traces); err != nil {
		return err
	}
	return r.exports.WriteTraces(&traces)
}
