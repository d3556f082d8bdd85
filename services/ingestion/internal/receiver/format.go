package receiver

import (
	"mime"
	"net/http"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/translator/zipkin"
)

// format is the encoding of a request body.
type format uint8

const (
	otlpProtobuf format = iota
	otlpJSON
	zipkinJSON // Zipkin v2 span list
)

const (
	typeProtobuf = "application/x-protobuf"
	typeJSON     = "application/json"
)

const zipkinPath = "/api/v2/spans"

// formatOf returns the format of a request and its response, and whether it is supported.
func formatOf(r *http.Request) (format, bool) {
	mediaType := r.Header.Get("Content-Type")
	if mediaType != typeProtobuf && mediaType != typeJSON { // slow path: parameters or different case
		mediaType, _, _ = mime.ParseMediaType(mediaType)
	}

	switch {
	case r.URL.Path == zipkinPath:
		return zipkinJSON, mediaType == typeJSON
	case mediaType == typeProtobuf:
		return otlpProtobuf, true
	case mediaType == typeJSON:
		return otlpJSON, true
	}
	return otlpProtobuf, false
}

func (f format) contentType() string {
	if f == otlpProtobuf {
		return typeProtobuf
	}
	return typeJSON
}

// allowedTypes lists the content types that the endpoint of f accepts.
func (f format) allowedTypes() string {
	if f == zipkinJSON {
		return typeJSON
	}
	return typeProtobuf + " or " + typeJSON
}

// transcode converts a JSON body to OTLP protobuf. See otlp.Transcode.
func (f format) transcode(dst []byte, s otlp.Signal, body []byte, limit int) ([]byte, []otlp.ItemError, error) {
	if f == zipkinJSON {
		return zipkin.Transcode(dst, body, limit)
	}
	return otlp.Transcode(dst, s, body, limit)
}

// encodings lists the supported compression algorithms.
var encodings = [...]string{"gzip", "zstd"}

// contentEncoding returns the compression of the body, or "" if there is none.
func contentEncoding(r *http.Request) string {
	e := strings.ToLower(strings.TrimSpace(r.Header.Get("Content-Encoding")))
	if e == "identity" {
		return ""
	}
	return e
}
