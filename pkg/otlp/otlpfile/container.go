package otlpfile

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/internal/textfile"
)

const (
	// MaxBytes limits the decompressed size of one record. The size of a file is not limited.
	MaxBytes = 1 << 30
	// maxLayers limits how often a file may have been compressed.
	maxLayers = 3
	// headBytes is the size of the prefix that determines the format.
	headBytes = 4 << 10
	// requestTag is the first byte of a protobuf export request.
	requestTag = 0x0a
	// scopeTag precedes the items of a protobuf export request. It cannot occur in JSON.
	scopeTag = 0x12

	whitespace = " \t\r\n"
	brackets   = "{["
)

// ErrTooLarge reports data that exceeds MaxBytes.
var ErrTooLarge = fmt.Errorf("decompressed size exceeds %d bytes", MaxBytes)

var errUnknownFormat = errors.New("unknown format: expected JSON or protobuf, optionally compressed with gzip or zstd")

// HasKnownStart reports whether head, the first few KiB of a file, can be the start of a record.
func HasKnownStart(head []byte) bool {
	head = textfile.Decode(head)

	text := bytes.TrimLeft(head, whitespace)
	if len(text) == 0 || isLengthStart(text[0]) {
		return true
	}
	return isCompressed(head) || isJSON(head) || isProtobuf(head)
}

// isLengthStart reports whether b can begin a length prefix. Text would mean at least 512 MiB.
func isLengthStart(b byte) bool { return b < ' ' }

func isProtobuf(head []byte) bool {
	return len(head) > 0 && head[0] == requestTag && bytes.IndexByte(head, scopeTag) >= 0
}

func isJSON(head []byte) bool {
	// A protobuf request can look like JSON: its tag is a newline and its length may equal a bracket.
	text := bytes.TrimLeft(head, whitespace)
	return len(text) > 0 && bytes.ContainsAny(text[:1], brackets) && !isProtobuf(head)
}

// scanner splits a file, or a compressed stream in it, into records.
type scanner struct {
	*Reader
	in      *source
	decoder jsontext.Decoder
	// layer is the number of compressed streams that enclose the input.
	layer int
	// origin follows each position, and names the stream that the position refers to.
	origin string
	// isFramed is set by the first valid frame. Only frames may follow it.
	isFramed bool
}

// scan reads all records. It stores the damage and any fatal error in s.file.
func (s *scanner) scan() {
	// A file begins with a hole if it was truncated while its writer had it open, as by logrotate.
	if string(s.in.peek(prefixBytes)) == zeroPrefix {
		for s.in.atAny("\x00") && !s.in.atFrame() {
			s.in.discard(1)
		}
	}
	if isProtobuf(s.in.peek(headBytes)) {
		s.request()
	}

	for s.file.err == nil && !s.in.atEnd() {
		switch head := s.in.peek(magicBytes); {
		case s.isFramed:
			s.skipDamage(s.frame())
		case s.in.atAny(whitespace):
			s.in.discard(1)
		case s.in.atAny(brackets):
			s.skipDamage(s.document())
		case isCompressed(head):
			s.skipDamage(s.stream())
		case isLengthStart(head[0]):
			s.skipDamage(s.frame())
		default:
			s.skipDamage(errUnknownFormat)
		}
	}
}

func (s *scanner) bytePosition() string { return fmt.Sprintf("byte %d%s", s.in.offset, s.origin) }

func (s *scanner) linePosition() string { return fmt.Sprintf("line %d%s", s.in.newlines+1, s.origin) }

// position returns the line in text, and the offset in binary data.
func (s *scanner) position() string {
	isBinary := s.isFramed || bytes.ContainsAny(s.in.peek(headBytes), "\x00\x12")
	if isBinary {
		return s.bytePosition()
	}
	return s.linePosition()
}

// skipDamage advances to the next record and reports the skipped bytes, unless cause is nil.
func (s *scanner) skipDamage(cause error) {
	if cause == nil || s.file.err != nil {
		return
	}

	position := s.position()
	skipped := s.skipToRecord()

	isEmptyFrame := errors.Is(cause, errZeroBytes) && skipped == prefixBytes
	if !isEmptyFrame {
		s.file.addDamage(position, fmt.Sprintf("%d bytes", skipped), cause)
	}
}

// skipToRecord advances to the next possible start of a record, and returns the number of skipped bytes.
func (s *scanner) skipToRecord() (skipped int64) {
	for !s.in.atEnd() {
		endsLine := s.in.atAny("\n\x00")
		s.in.discard(1)
		skipped++

		if s.in.atFrame() {
			break
		}

		// A writer that appends after a crash continues the truncated line.
		startsDocument := s.atJSONRequest() || endsLine && s.in.atAny(brackets)

		if !s.isFramed && (startsDocument || isCompressed(s.in.peek(magicBytes))) {
			break
		}
	}
	return skipped
}

// atJSONRequest reports whether a compact export request begins. Inside a string, its quotes would be escaped.
func (s *scanner) atJSONRequest() bool {
	for _, start := range []string{`{"resourceSpans":`, `{"resourceLogs":`, `{"resourceMetrics":`} {
		if string(s.in.peek(len(start))) == start {
			return true
		}
	}
	return false
}

// document reads a JSON document. If the syntax is invalid, it consumes nothing and returns an error.
func (s *scanner) document() error {
	s.decoder.Reset(&lookahead{in: s.in, maxBytes: s.maxBytes}, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

	text, err := s.decoder.ReadValue()
	if errors.Is(err, ErrTooLarge) {
		s.file.err = fmt.Errorf("%s: %w", s.linePosition(), ErrTooLarge)
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("%w at byte %d", syntax.Err, s.in.offset+syntax.ByteOffset)
	}
	if err != nil {
		return err
	}

	if s.file.invalidText == "" && !utf8.Valid(text) {
		s.file.invalidText = fmt.Sprintf("line %d%s", s.in.newlines+textfile.FirstInvalidLine(text), s.origin)
	}

	s.file.position = s.linePosition
	if err := s.addJSON(text); err != nil {
		s.file.addDamage(s.linePosition(), "an invalid record", err)
	}

	s.in.discard(len(text))
	return nil
}

// request reads a protobuf request without a length prefix. If it is damaged, each resource is a record.
func (s *scanner) request() {
	s.file.position = s.bytePosition

	rest := s.in.peek(s.maxBytes + 1)
	if len(rest) > s.maxBytes {
		s.file.err = ErrTooLarge
		return
	}
	if s.addProtobuf(rest) == nil {
		s.in.discard(len(rest))
		return
	}

	for len(rest) > 0 && s.file.err == nil {
		_, _, size := protowire.ConsumeField(rest)
		if size < 0 || rest[0] != requestTag {
			// The file may consist of frames, the first of which has lost its prefix.
			s.isFramed = true
			if !s.in.atFrame() {
				s.skipDamage(errors.New("truncated or invalid protobuf field"))
			}
			return
		}

		if err := s.addProtobuf(rest[:size]); err != nil {
			s.file.addDamage(s.bytePosition(), fmt.Sprintf("%d bytes", size), err)
		}

		s.in.discard(size)
		rest = rest[size:]
	}
}

// stream reads consecutive compressed streams. If it cannot begin, it returns an error.
func (s *scanner) stream() error {
	if s.layer == maxLayers {
		s.file.err = fmt.Errorf("more than %d nested compressed streams", maxLayers)
		return s.file.err
	}
	if exceedsWindow(s.in.peek(zstd.HeaderMaxSize)) {
		s.file.err = fmt.Errorf("%s: %w", s.bytePosition(), errWindowTooLarge)
		return s.file.err
	}

	origin := " after decompression"
	if s.in.offset > 0 {
		origin += " from " + s.bytePosition()
	}

	out, err := newDecompressor(s.in, s.in.peek(magicBytes))
	if err != nil {
		return fmt.Errorf("decompress: %w", err)
	}
	defer out.Close()

	content := scanner{Reader: s.Reader, in: &source{r: textfile.NewReader(out)}, layer: s.layer + 1, origin: origin}
	content.scan()

	err = content.in.readError()
	if err == nil || s.file.err != nil {
		return nil
	}
	if content.in.offset > 0 && !isOutputIntact(err) {
		err = fmt.Errorf("%w; earlier records of the stream may have wrong values", err)
	}

	s.file.addStreamDamage(s.bytePosition(), fmt.Errorf("decompress: %w", err))

	for !s.in.atEnd() && !s.in.atFrame() && !isCompressed(s.in.peek(magicBytes)) {
		s.in.discard(1)
	}
	return nil
}
