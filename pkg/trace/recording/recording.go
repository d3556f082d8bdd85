// Package recording reads traces from files, detecting the format from their content:
//
//	OTLP     a protobuf request, or concatenated JSON requests (Collector file exporter)
//	framed   messages prefixed with a 4-byte big-endian length (Collector file exporter)
//	Jaeger   a JSON API response or UI download, a single trace, or a list of traces
//	Zipkin   a JSON list of spans
//	zstd     any of the above, compressed per file or per message
//
// Invalid spans are skipped and reported. A corrupt file is rejected entirely.
package recording

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/translator/jaeger"
	"github.com/triflow/triflow/pkg/translator/zipkin"
)

const (
	// MaxBytes limits the decompressed and protobuf-encoded data of one file.
	MaxBytes = 1 << 30
	// maxLayers limits nested encodings. A compressed file of compressed frames has three.
	maxLayers = 4
	// maxWindow limits the zstd window size.
	maxWindow = 32 << 20
	// requestTag is the first byte of a protobuf export request.
	requestTag = 0x0a
)

var errTooLarge = fmt.Errorf("decompressed size exceeds %d bytes", MaxBytes)

// Recording holds the spans of one or more files.
type Recording struct {
	// Requests holds the valid spans.
	Requests []*otlp.Traces
	// Rejected describes the invalid spans.
	Rejected []otlp.Rejection

	remaining int // bytes left of MaxBytes
}

// Add parses the contents of a file. On error, r is unchanged. r may retain b.
func (r *Recording) Add(b []byte) error {
	next := Recording{remaining: MaxBytes}
	if err := next.read(b, maxLayers); err != nil {
		return err
	}
	r.Requests, r.Rejected = append(r.Requests, next.Requests...), append(r.Rejected, next.Rejected...)
	return nil
}

func (r *Recording) read(b []byte, layers int) error {
	text := bytes.TrimLeft(b, " \t\r\n")
	switch {
	case layers == 0:
		return fmt.Errorf("more than %d nested encodings", maxLayers-1)
	case len(text) == 0:
		return nil
	case bytes.HasPrefix(b, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return r.decompress(b, layers)
	case text[0] == '{' || text[0] == '[':
		// A protobuf request can look like JSON: its tag is a newline and its length may equal a
		// bracket.
		if b[0] == requestTag && r.request(b, nil) == nil {
			return nil
		}
		return r.documents(text)
	case b[0] == requestTag:
		return r.request(b, nil)
	}
	return r.frames(b, layers)
}

func (r *Recording) decompress(b []byte, layers int) error {
	in, err := zstd.NewReader(bytes.NewReader(b),
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return fmt.Errorf("decompress: %w", err)
	}
	defer in.Close()
	// Grow the buffer as data arrives rather than trusting the declared size.
	out, err := io.ReadAll(io.LimitReader(in, int64(r.remaining)+1))
	if err != nil {
		return fmt.Errorf("decompress: %w", err)
	}
	if r.remaining -= len(out); r.remaining < 0 {
		return errTooLarge
	}
	return r.read(out, layers-1)
}

func (r *Recording) frames(b []byte, layers int) error {
	for at, n := 0, 1; at < len(b); n++ {
		if len(b)-at < 4 {
			return fmt.Errorf("message %d: length prefix truncated to %d of 4 bytes", n, len(b)-at)
		}
		size := int64(binary.BigEndian.Uint32(b[at:]))
		if at += 4; size > int64(len(b)-at) {
			return fmt.Errorf("message %d: length %d exceeds the remaining %d bytes", n, size, len(b)-at)
		}
		if err := r.read(b[at:at+int(size)], layers-1); err != nil {
			return fmt.Errorf("message %d: %w", n, err)
		}
		at += int(size)
	}
	return nil
}

// documents reads concatenated JSON documents.
func (r *Recording) documents(b []byte) error {
	in := json.NewDecoder(bytes.NewReader(b))
	for n := 1; ; n++ {
		var text json.RawMessage
		err := in.Decode(&text)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = r.document(text)
		}
		if err != nil {
			return fmt.Errorf("document %d: %w", n, err)
		}
	}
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
	if r.remaining -= len(b); r.remaining < 0 {
		return errTooLarge
	}
	view := new(otlp.Traces)
	if err := view.Scan(in.Sanitized(), otlp.LevelFraming); err != nil {
		return err
	}
	r.Requests, r.Rejected = append(r.Requests, view), append(r.Rejected, in.Rejections()...)
	return nil
}
