package otlpfile

import (
	"errors"
	"io"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/jsonreader"
)

// ErrNotOTLP reports a well-formed JSON document that is not an export request.
var ErrNotOTLP = errors.New("not an OTLP export request: expected resourceSpans, resourceLogs or resourceMetrics")

// Request is an export request.
type Request struct {
	Signal otlp.Signal
	// Body holds the valid items as protobuf.
	Body []byte
	// Rejected describes the invalid items.
	Rejected []otlp.Rejection
}

// Read passes the requests of a file to visit, which may retain them. The file may mix signals. Read omits
// requests without items. It stops at the first error, so visit may have received a part of a corrupt file.
func Read(file io.Reader, visit func(Request) error) error {
	return Walk(file, Requests(visit))
}

// Requests returns the Visitor of Read. Its JSON function returns ErrNotOTLP for other documents.
func Requests(visit func(Request) error) Visitor {
	r := reader{visit: visit}
	return Visitor{JSON: r.addJSON, Protobuf: func(b []byte) error { return r.add(protobufSignal(b), b, nil) }}
}

type reader struct{ visit func(Request) error }

func (r *reader) add(signal otlp.Signal, b []byte, itemErrs []otlp.ItemError) error {
	var in otlp.Request
	if err := in.Scan(signal, b, itemErrs); err != nil {
		return err
	}
	if in.Items == 0 {
		return nil
	}
	return r.visit(Request{Signal: signal, Body: in.Sanitized(), Rejected: in.Rejections()})
}

func (r *reader) addJSON(text []byte) error {
	signals, err := jsonSignals(text)
	if err != nil {
		return err
	}

	for _, signal := range signals {
		b, itemErrs, err := otlp.Transcode(nil, signal, text, MaxBytes)
		if err != nil {
			return err
		}
		if err := r.add(signal, b, itemErrs); err != nil {
			return err
		}
	}
	return nil
}

// jsonSignals returns the signals that a document has keys for. An empty request has none.
func jsonSignals(text []byte) ([]otlp.Signal, error) {
	if text[0] != '{' {
		return nil, ErrNotOTLP
	}
	var signals []otlp.Signal
	empty := true
	err := jsonreader.Read(text, maxJSONDepth, func(r *jsonreader.Reader) {
		r.Object(func(key []byte) {
			switch empty = false; otlp.JSONPath(string(key)) {
			case "resourceSpans":
				signals = append(signals, otlp.SignalTraces)
			case "resourceLogs":
				signals = append(signals, otlp.SignalLogs)
			case "resourceMetrics":
				signals = append(signals, otlp.SignalMetrics)
			}
			r.Skip()
		})
	})
	if err == nil && !empty && len(signals) == 0 {
		return nil, ErrNotOTLP
	}
	slices.Sort(signals)
	return slices.Compact(signals), err
}

// maxJSONDepth exceeds the limit of otlp.Transcode, which reports excessive nesting with its path.
const maxJSONDepth = 10_000
