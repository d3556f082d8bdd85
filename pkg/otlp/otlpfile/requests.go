package otlpfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/jsonreader"
	"github.com/triflow/triflow/pkg/translator/convert"
)

// ErrNoValidRecord reports a file that is entirely damaged or has an unknown format.
var ErrNoValidRecord = errors.New("no valid record")

// errNotOTLP reports a well-formed JSON document that is not an export request.
var errNotOTLP = errors.New("not an OTLP export request")

// Request is an export request.
type Request struct {
	Signal otlp.Signal
	// Body holds the valid items as protobuf.
	Body []byte
	// Rejected describes the invalid items.
	Rejected []otlp.Rejection
	// IsConverted is true if the items come from the export of a backend.
	IsConverted bool
}

// Read reads one file like Reader.Read, but returns an error if any record is damaged.
func Read(file io.Reader, visit func(Request) error) error {
	r := NewReader(visit)
	_, err := r.Read(file)
	return cmp.Or(err, r.file.firstDamage)
}

// Reader reads telemetry files. It drops the spans that an earlier export of a backend contained, because
// the exports of two services share traces. It is not safe for concurrent use.
type Reader struct {
	visit    func(Request) error
	exports  *convert.Writer
	maxBytes int // per record
	file     fileState
}

// NewReader returns a Reader that passes each request with items to visit, which may retain it.
func NewReader(visit func(Request) error) *Reader {
	r := &Reader{visit: visit, maxBytes: MaxBytes}
	r.exports = convert.NewWriter(func(signal otlp.Signal, body []byte) error {
		// The batch mixes records, so an error in it cannot be skipped.
		r.file.err = r.add(Request{Signal: signal, Body: body, IsConverted: true}, nil)
		return r.file.err
	})
	return r
}

// Read reads a file, which may mix signals. It skips damaged records, and returns a bounded number of
// warnings with their lines (from 1) or byte offsets (from 0).
//
// It returns ErrNoValidRecord if a damaged file has no valid record. It also fails if the file exceeds a
// limit, such as MaxBytes, or if file or visit fails; visit may then have received a part of the file.
func (r *Reader) Read(file io.Reader) (warnings []string, err error) {
	r.file = fileState{}
	earlierItems := r.exports.Items()

	// No binary format begins with a byte order mark.
	s := scanner{Reader: r, in: &source{r: textfile.NewReader(file)}}
	beginsWithNUL := bytes.Contains(s.in.peek(prefixBytes), []byte{0})

	s.scan()

	if err := cmp.Or(r.file.err, s.in.readError()); err != nil {
		return nil, err
	}
	if err := r.exports.Flush(); err != nil {
		return nil, err
	}

	hasItems := r.file.hasItems || r.exports.Items() > earlierItems

	switch {
	case hasItems || r.file.firstDamage == nil:
		return r.file.warnings(), nil
	case beginsWithNUL: // as a length prefix does, but also text in UTF-16 or UTF-32
		return nil, fmt.Errorf("%w: %w; if the file is JSON, save it as UTF-8", ErrNoValidRecord, r.file.firstDamage)
	default:
		return nil, fmt.Errorf("%w: %w", ErrNoValidRecord, r.file.firstDamage)
	}
}

// emit calls visit, unless it has failed before.
func (r *Reader) emit(request Request) error {
	if r.file.err == nil {
		r.file.err = r.visit(request)
	}
	return r.file.err
}

// add validates and emits a request.
func (r *Reader) add(request Request, itemErrs []otlp.ItemError) error {
	var in otlp.Request
	if err := in.Scan(request.Signal, request.Body, itemErrs); err != nil {
		return err
	}
	if in.Items == 0 {
		return nil
	}
	if in.Items > in.Rejected {
		r.file.hasItems = true
	}

	request.Body = in.Sanitized()
	request.Rejected = in.Rejections()

	// A converted request mixes the items of several records.
	if !request.IsConverted {
		for i := range request.Rejected {
			request.Rejected[i].Text += " (" + r.file.position() + ")"
		}
	}
	return r.emit(request)
}

func (r *Reader) addProtobuf(b []byte) error {
	return r.add(Request{Signal: protobufSignal(b), Body: bytes.Clone(b)}, nil)
}

func (r *Reader) addJSON(text []byte) error {
	if spans := zipkinSpans(text); spans != nil {
		return r.addZipkin(spans)
	}

	signals, err := jsonSignals(text)
	if errors.Is(err, errNotOTLP) {
		return r.exports.WriteJSON(text)
	}
	if err != nil {
		return err
	}

	for _, signal := range signals {
		b, itemErrs, err := otlp.TranscodeFile(signal, text, MaxBytes)
		if err != nil {
			return err
		}
		if err := r.add(Request{Signal: signal, Body: b}, itemErrs); err != nil {
			return err
		}
	}
	return nil
}

// jsonSignals returns the signals that a document has keys for. An empty request has none.
func jsonSignals(text []byte) ([]otlp.Signal, error) {
	if text[0] != '{' {
		return nil, errNotOTLP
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
			r.SkipUnchecked()
		})
	})
	if err == nil && !empty && len(signals) == 0 {
		return nil, errNotOTLP
	}
	slices.Sort(signals)
	return slices.Compact(signals), err
}

// maxJSONDepth exceeds the limit of otlp.Transcode, which reports excessive nesting with its path.
const maxJSONDepth = 10_000
