// Package recording reads traces from files, detecting the format from their content:
//
//	OTLP     a protobuf request, or concatenated JSON requests (Collector file exporter)
//	framed   messages prefixed with a 4-byte big-endian length (Collector file exporter)
//	Jaeger   a JSON API response or UI download, a single trace, or a list of traces
//	Zipkin   a JSON list of spans
//	zstd     any of the above, compressed with zstd or gzip, per file or per message
//
// Invalid spans are skipped and reported. A corrupt file is rejected entirely.
package recording

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/translator/jaeger"
	"github.com/triflow/triflow/pkg/translator/zipkin"
)

// Recording holds the spans of one or more files.
type Recording struct {
	// Requests holds the valid spans.
	Requests []*otlp.Traces
	// Rejected describes the invalid spans.
	Rejected []otlp.Rejection

	remaining int // protobuf bytes left of otlpfile.MaxBytes
}

// Add parses the contents of a file. On error, r is unchanged.
func (r *Recording) Add(b []byte) error {
	next := Recording{remaining: otlpfile.MaxBytes}
	visitor := otlpfile.Visitor{JSON: next.document, Protobuf: func(b []byte) error { return next.request(b, nil) }}
	if err := otlpfile.Walk(bytes.NewReader(b), visitor); err != nil {
		return err
	}

	r.Requests = append(r.Requests, next.Requests...)
	r.Rejected = append(r.Rejected, next.Rejected...)
	return nil
}

// document reads one JSON document, detecting its format from its keys.
func (r *Recording) document(text []byte) error {
	var keys struct {
		Data, Spans json.RawMessage
	}
	traces := text
	if text[0] == '[' {
		var list []struct{ Spans json.RawMessage }
		if err := json.Unmarshal(text, &list); err != nil {
			return err
		}
		if len(list) > 0 && list[0].Spans == nil {
			return r.transcoded(zipkin.Transcode(nil, text, r.remaining))
		}
	} else if err := json.Unmarshal(text, &keys); err != nil {
		return err
	}

	switch {
	case keys.Data != nil:
		traces = keys.Data
	case keys.Spans != nil:
		traces = append(append([]byte{'['}, text...), ']')
	case text[0] == '{':
		return r.transcoded(otlp.Transcode(nil, otlp.SignalTraces, text, r.remaining))
	}

	data, err := jaeger.Read(traces)
	if err != nil {
		return err
	}

	request, err := proto.Marshal(data)
	return r.transcoded(request, nil, err)
}

func (r *Recording) transcoded(request []byte, marks []otlp.ItemError, err error) error {
	if err != nil {
		return err
	}
	return r.request(request, marks)
}

// request reads a protobuf export request.
func (r *Recording) request(b []byte, marks []otlp.ItemError) error {
	var in otlp.Request
	if err := in.Scan(otlp.SignalTraces, b, marks); err != nil {
		return err
	}

	r.remaining -= len(b)
	if r.remaining < 0 {
		return otlpfile.ErrTooLarge
	}

	view := new(otlp.Traces)
	if err := view.Scan(in.Sanitized(), otlp.LevelFraming); err != nil {
		return err
	}

	r.Requests = append(r.Requests, view)
	r.Rejected = append(r.Rejected, in.Rejections()...)
	return nil
}
