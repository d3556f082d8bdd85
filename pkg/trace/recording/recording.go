// Package recording reads traces from files, whoever wrote them. What a file is shows in its bytes:
//
//	OTLP        a request in protobuf; or in JSON, one or many after the other, as the Collector's file exporter writes them
//	frames      its other form: messages, each after its length in 4 bytes, the highest first
//	Jaeger      what its page saves and its API answers: an object with data, one trace, or a list of traces
//	Zipkin      a list of spans
//	zstd        any of these, compressed as a whole or message by message
//
// A span that is not valid is left out and told; a file that is damaged is an error, and nothing of it is taken.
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
	// MaxBytes bounds what a file holds, unpacked and as protobuf.
	MaxBytes = 1 << 30
	// maxLayers bounds packings within each other: a compressed file of frames that are compressed has three.
	maxLayers = 4
	// maxWindow is how far compressed data may look back.
	maxWindow = 32 << 20
	// requestTag begins a request in protobuf.
	requestTag = 0x0a
)

var errTooLarge = fmt.Errorf("more than %d bytes unpacked", MaxBytes)

// Recording is what files hold.
type Recording struct {
	// Requests that were scanned, without faults.
	Requests []*otlp.Traces
	// Refused spans, by what is wrong with them.
	Refused []otlp.Refusal

	room int // bytes that may still come
}

// Add reads a file, of which nothing is added with an error. b must not change as long as the recording is used.
func (r *Recording) Add(b []byte) error {
	next := Recording{room: MaxBytes}
	if err := next.read(b, maxLayers); err != nil {
		return err
	}
	r.Requests, r.Refused = append(r.Requests, next.Requests...), append(r.Refused, next.Refused...)
	return nil
}

func (r *Recording) read(b []byte, layers int) error {
	text := bytes.TrimLeft(b, " \t\r\n")
	switch {
	case layers == 0:
		return fmt.Errorf("packed more than %d times", maxLayers-1)
	case len(text) == 0:
		return nil
	case bytes.HasPrefix(b, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return r.unpack(b, layers)
	case text[0] == '{' || text[0] == '[':
		// The tag of a request is a line feed, and the length after it may be the code of a bracket.
		if b[0] == requestTag && r.request(b, nil) == nil {
			return nil
		}
		return r.documents(text)
	case b[0] == requestTag:
		return r.request(b, nil)
	}
	return r.frames(b, layers)
}

func (r *Recording) unpack(b []byte, layers int) error {
	in, err := zstd.NewReader(bytes.NewReader(b),
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return fmt.Errorf("unpack: %w", err)
	}
	defer in.Close()
	// The size that a frame claims is not believed: memory comes as bytes do.
	out, err := io.ReadAll(io.LimitReader(in, int64(r.room)+1))
	if err != nil {
		return fmt.Errorf("unpack: %w", err)
	}
	if r.room -= len(out); r.room < 0 {
		return errTooLarge
	}
	return r.read(out, layers-1)
}

func (r *Recording) frames(b []byte, layers int) error {
	for at, n := 0, 1; at < len(b); n++ {
		if len(b)-at < 4 {
			return fmt.Errorf("message %d: %d bytes at the end, want a length of 4", n, len(b)-at)
		}
		size := int64(binary.BigEndian.Uint32(b[at:]))
		if at += 4; size > int64(len(b)-at) {
			return fmt.Errorf("message %d: length %d, and %d bytes are left", n, size, len(b)-at)
		}
		if err := r.read(b[at:at+int(size)], layers-1); err != nil {
			return fmt.Errorf("message %d: %w", n, err)
		}
		at += int(size)
	}
	return nil
}

// documents reads JSON texts one after the other.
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

// document tells the dialects apart by their keys.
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
			return r.transcoded(zipkin.Transcode(nil, text, r.room))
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
		return r.transcoded(otlp.Transcode(nil, otlp.SignalTraces, text, r.room))
	}
	data, err := jaeger.Read(traces)
	if err != nil {
		return err
	}
	request, err := proto.Marshal(data)
	return r.transcoded(request, nil, err)
}

func (r *Recording) transcoded(request []byte, marks []otlp.Mark, err error) error {
	if err != nil {
		return err
	}
	return r.request(request, marks)
}

// request takes one in protobuf.
func (r *Recording) request(b []byte, marks []otlp.Mark) error {
	var in otlp.Request
	if err := in.Scan(otlp.SignalTraces, b, marks); err != nil {
		return err
	}
	if r.room -= len(b); r.room < 0 {
		return errTooLarge
	}
	view := new(otlp.Traces)
	if err := view.Scan(in.Kept(), otlp.LevelFraming); err != nil {
		return err
	}
	r.Requests, r.Refused = append(r.Requests, view), append(r.Refused, in.Refusals()...)
	return nil
}
