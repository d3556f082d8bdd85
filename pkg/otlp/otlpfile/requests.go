package otlpfile

import (
	"errors"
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

// Read returns the requests in the contents of a file, which may mix signals. It omits requests
// without items and rejects a corrupt file entirely. The result may refer to b.
func Read(b []byte) ([]Request, error) {
	var r reader
	err := Walk(b, Visitor{JSON: r.addJSON, Protobuf: func(b []byte) error { return r.add(protobufSignal(b), b, nil) }})
	if err != nil {
		return nil, err
	}
	return r.requests, nil
}

type reader struct{ requests []Request }

func (r *reader) add(signal otlp.Signal, b []byte, itemErrs []otlp.ItemError) error {
	var in otlp.Request
	if err := in.Scan(signal, b, itemErrs); err != nil {
		return err
	}
	if in.Items > 0 {
		r.requests = append(r.requests, Request{Signal: signal, Body: in.Sanitized(), Rejected: in.Rejections()})
	}
	return nil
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
