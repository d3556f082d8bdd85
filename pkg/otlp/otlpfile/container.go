// Package otlpfile reads telemetry from a file, one message at a time, detecting the format:
//
//	protobuf    one export request
//	JSON        concatenated documents, such as one per line (Collector file exporter)
//	framed      messages prefixed with a 4-byte big-endian length (Collector file exporter)
//	zstd, gzip  any of the above, compressed per file or per message
package otlpfile

import (
	"bufio"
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
	// MaxBytes limits the decompressed size of one message. The size of a file is not limited.
	MaxBytes = 1 << 30
	// maxLayers limits nested encodings. A compressed file of compressed frames has three.
	maxLayers = 4
	// maxWindow limits the zstd window size.
	maxWindow = 32 << 20
	// requestTag is the first byte of a protobuf export request.
	requestTag = 0x0a
	// scopeTag precedes the items of a protobuf export request. It cannot occur in JSON.
	scopeTag = 0x12

	zstdMagic = "\x28\xb5\x2f\xfd"
	gzipMagic = "\x1f\x8b"
)

// ErrTooLarge reports data that exceeds MaxBytes.
var ErrTooLarge = fmt.Errorf("decompressed size exceeds %d bytes", MaxBytes)

// Visitor receives the messages of a file.
type Visitor struct {
	// JSON receives one well-formed document, which it must not retain.
	JSON func([]byte) error
	// Protobuf receives one message, which it may retain.
	Protobuf func([]byte) error
}

// Walk passes the messages in r to v, in order. It stops at the first error and adds its position.
func Walk(r io.Reader, v Visitor) error {
	return walker{Visitor: v, maxBytes: MaxBytes}.read(r, maxLayers)
}

type walker struct {
	Visitor
	maxBytes int64 // per message
}

func (w walker) read(r io.Reader, layers int) error {
	if layers == 0 {
		return fmt.Errorf("more than %d nested encodings", maxLayers-1)
	}

	// A read error recurs after the buffered data, where its position is known.
	in := bufio.NewReader(&stickyReader{r: r})
	head, _ := in.Peek(in.Size())

	switch {
	case bytes.HasPrefix(head, []byte(zstdMagic)), bytes.HasPrefix(head, []byte(gzipMagic)):
		out, err := newDecompressor(in, head)
		if err != nil {
			return fmt.Errorf("decompress: %w", err)
		}
		defer out.Close()

		return w.read(&decompressedReader{r: out}, layers-1)
	case isJSON(head):
		return w.documents(in)
	case head[0] == requestTag:
		message, err := io.ReadAll(&limitedReader{r: in, remaining: w.maxBytes})
		if err != nil {
			return err
		}
		return w.Protobuf(message)
	case head[0] >= ' ': // probably text: as a length prefix, it would mean at least 512 MiB
		return errors.New("unknown format: expected JSON or protobuf, optionally compressed with gzip or zstd")
	}
	return w.frames(in, layers)
}

// isJSON reports whether a file that begins with head has zero or more JSON documents.
func isJSON(head []byte) bool {
	text := bytes.TrimLeft(head, " \t\r\n")
	if len(text) == 0 {
		return true
	}

	// A protobuf request can look like JSON: its tag is a newline and its length may equal a bracket.
	isProtobuf := head[0] == requestTag && bytes.IndexByte(head, scopeTag) >= 0
	return !isProtobuf && (text[0] == '{' || text[0] == '[')
}

func newDecompressor(r io.Reader, head []byte) (io.ReadCloser, error) {
	if bytes.HasPrefix(head, []byte(gzipMagic)) {
		return gzip.NewReader(r)
	}

	in, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	return in.IOReadCloser(), nil
}

func (w walker) frames(in *bufio.Reader, layers int) error {
	for n := 1; ; n++ {
		if _, err := in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}

		frame, err := w.readFrame(in)
		if err == nil {
			err = w.read(bytes.NewReader(frame), layers-1)
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", n, err)
		}
	}
}

func (w walker) readFrame(in io.Reader) ([]byte, error) {
	const prefixBytes = 4

	prefix, err := io.ReadAll(io.LimitReader(in, prefixBytes))
	if err != nil {
		return nil, err
	}
	if len(prefix) < prefixBytes {
		return nil, fmt.Errorf("length prefix truncated to %d of %d bytes", len(prefix), prefixBytes)
	}

	size := int64(binary.BigEndian.Uint32(prefix))
	if size > w.maxBytes {
		return nil, fmt.Errorf("length %d exceeds the limit of %d bytes", size, w.maxBytes)
	}

	// Grow the buffer as data arrives rather than trusting the declared size.
	frame, err := io.ReadAll(io.LimitReader(in, size))
	if err != nil {
		return nil, err
	}
	if int64(len(frame)) < size {
		return nil, fmt.Errorf("length %d exceeds the remaining %d bytes", size, len(frame))
	}
	return frame, nil
}

func (w walker) documents(r io.Reader) error {
	limited := &limitedReader{r: r}
	source := &stickyReader{r: limited}
	in := jsontext.NewDecoder(source, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

	for n := 1; ; n++ {
		limited.remaining = w.maxBytes

		text, err := in.ReadValue()
		syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)

		switch {
		case err == nil:
			err = w.JSON(text)
		case isSyntax:
			err = fmt.Errorf("%w at byte %d", syntax.Err, syntax.ByteOffset)
		case errors.Is(err, io.EOF):
			return nil
		case source.err != nil:
			err = source.err // without the prefix of the decoder
		}

		if err != nil {
			return fmt.Errorf("document %d: %w", n, err)
		}
	}
}
