// Package otlpfile reads telemetry from the contents of a file, detecting the format:
//
//	protobuf    one export request
//	JSON        concatenated documents, such as one per line (Collector file exporter)
//	framed      messages prefixed with a 4-byte big-endian length (Collector file exporter)
//	zstd, gzip  any of the above, compressed per file or per message
package otlpfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/klauspost/compress/zstd"
)

const (
	// MaxBytes limits the decompressed data of one file.
	MaxBytes = 1 << 30
	// maxLayers limits nested encodings. A compressed file of compressed frames has three.
	maxLayers = 4
	// maxWindow limits the zstd window size.
	maxWindow = 32 << 20
	// requestTag is the first byte of a protobuf export request.
	requestTag = 0x0a

	zstdMagic = "\x28\xb5\x2f\xfd"
	gzipMagic = "\x1f\x8b"
)

// ErrTooLarge reports a file that exceeds MaxBytes.
var ErrTooLarge = fmt.Errorf("decompressed size exceeds %d bytes", MaxBytes)

// Visitor receives the messages of a file.
type Visitor struct {
	// JSON receives one well-formed document, which it must not retain.
	JSON func([]byte) error
	// Protobuf must have no effect if it fails, because ambiguous input is then read as JSON.
	Protobuf func([]byte) error
}

// Walk passes the messages in b to v, in order. It stops at the first error and adds its position.
func Walk(b []byte, v Visitor) error {
	w := walker{Visitor: v, remaining: MaxBytes}
	return w.read(b, maxLayers)
}

type walker struct {
	Visitor
	remaining int // bytes left of MaxBytes
}

func (w *walker) read(b []byte, layers int) error {
	text := bytes.TrimLeft(b, " \t\r\n")
	switch {
	case layers == 0:
		return fmt.Errorf("more than %d nested encodings", maxLayers-1)
	case len(text) == 0:
		return nil
	case bytes.HasPrefix(b, []byte(zstdMagic)), bytes.HasPrefix(b, []byte(gzipMagic)):
		out, err := w.decompress(b)
		if err != nil {
			return fmt.Errorf("decompress: %w", err)
		}
		return w.read(out, layers-1)
	case text[0] == '{' || text[0] == '[':
		// A protobuf request can look like JSON: its tag is a newline and its length may equal a
		// bracket.
		if b[0] == requestTag && w.Protobuf(b) == nil {
			return nil
		}
		return w.documents(text)
	case b[0] == requestTag:
		return w.Protobuf(b)
	case b[0] >= ' ': // probably text: as a length prefix, it would mean at least 512 MiB
		return errors.New("unknown format: expected JSON or protobuf, optionally compressed with gzip or zstd")
	}
	return w.frames(b, layers)
}

func (w *walker) decompress(b []byte) ([]byte, error) {
	in, err := newDecompressor(b)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	// Grow the buffer as data arrives rather than trusting the declared size.
	out, err := io.ReadAll(io.LimitReader(in, int64(w.remaining)+1))
	if w.remaining -= len(out); w.remaining < 0 {
		return nil, ErrTooLarge
	}
	return out, err
}

func newDecompressor(b []byte) (io.ReadCloser, error) {
	if bytes.HasPrefix(b, []byte(gzipMagic)) {
		return gzip.NewReader(bytes.NewReader(b))
	}

	in, err := zstd.NewReader(bytes.NewReader(b),
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	return in.IOReadCloser(), nil
}

func (w *walker) frames(b []byte, layers int) error {
	for at, n := 0, 1; at < len(b); n++ {
		if len(b)-at < 4 {
			return fmt.Errorf("message %d: length prefix truncated to %d of 4 bytes", n, len(b)-at)
		}

		size := int64(binary.BigEndian.Uint32(b[at:]))
		if at += 4; size > int64(len(b)-at) {
			return fmt.Errorf("message %d: length %d exceeds the remaining %d bytes", n, size, len(b)-at)
		}
		if err := w.read(b[at:at+int(size)], layers-1); err != nil {
			return fmt.Errorf("message %d: %w", n, err)
		}

		at += int(size)
	}
	return nil
}

func (w *walker) documents(b []byte) error {
	in := jsontext.NewDecoder(bytes.NewBuffer(b), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for n := 1; ; n++ {
		text, err := in.ReadValue()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = w.JSON(text)
		} else if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			err = fmt.Errorf("%w at byte %d", syntax.Err, syntax.ByteOffset)
		}
		if err != nil {
			return fmt.Errorf("document %d: %w", n, err)
		}
	}
}
