package otlpfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	prefixBytes = 4
	// zeroPrefix is an empty frame, or the start of a hole in a file.
	zeroPrefix = "\x00\x00\x00\x00"
	// maxResumeBytes limits the first frame after damage. The limit keeps text from passing for a length.
	maxResumeBytes = 64 << 20
)

var errZeroBytes = errors.New("unexpected zero bytes")

// frame reads a length-prefixed message. It consumes nothing on error, because the length may be wrong.
func (s *scanner) frame() error {
	prefix := s.in.peek(prefixBytes)
	if len(prefix) < prefixBytes {
		return fmt.Errorf("length prefix truncated to %d of %d bytes", len(prefix), prefixBytes)
	}

	size := int64(binary.BigEndian.Uint32(prefix))
	if size == 0 {
		return errZeroBytes
	}
	if size > int64(s.maxBytes) {
		return fmt.Errorf("length %d exceeds the limit of %d bytes", size, s.maxBytes)
	}

	if s.in.overlapsNextFrame(prefixBytes + int(size)) {
		return fmt.Errorf("length %d extends into the next message", size)
	}

	message := s.in.peekAt(prefixBytes, int(size))
	if len(message) < int(size) {
		return fmt.Errorf("length %d exceeds the remaining %d bytes", size, len(message))
	}

	s.file.position = s.bytePosition
	if err := s.message(message); err != nil {
		return err
	}

	s.in.discard(prefixBytes + len(message))
	s.isFramed = true
	return nil
}

func (s *scanner) message(b []byte) (err error) {
	if isCompressed(b) {
		b, err = decompress(b, s.maxBytes)
		if err != nil {
			return fmt.Errorf("decompress: %w", err)
		}
	}

	switch {
	case isJSON(b):
		return s.addJSON(bytes.Trim(b, whitespace))
	case len(b) == 0, b[0] == requestTag:
		return s.addProtobuf(b)
	}
	return errUnknownFormat
}

// overlapsNextFrame reports whether the next frame begins before end, where it should begin. A writer that
// appends after a crash completes a truncated message with other bytes, and the result may be valid protobuf.
func (s *source) overlapsNextFrame(end int) bool {
	if len(s.peek(end)) < end || len(s.peekAt(end, 1)) == 0 || s.hasFrameAt(end) {
		return false
	}

	for offset := 1; offset < end; offset++ {
		if s.hasFrameAt(offset) {
			return true
		}
	}
	return false
}

func (s *source) atFrame() bool { return s.hasFrameAt(0) }

// hasFrameAt reports whether a length and a message that agrees with it begin offset bytes ahead.
func (s *source) hasFrameAt(offset int) bool {
	head := s.peekAt(offset, prefixBytes+magicBytes)
	if len(head) <= prefixBytes {
		return false
	}

	size := binary.BigEndian.Uint32(head)
	if size == 0 || size > maxResumeBytes {
		return false
	}

	switch start := offset + prefixBytes; head[prefixBytes] {
	case '{':
		return json.Valid(s.peekAt(start, int(size)))
	case requestTag:
		return s.hasResources(start, start+int(size))
	}
	return isCompressed(head[prefixBytes:])
}

// hasResources reports whether the resources of a protobuf request exactly fill the bytes from offset to end.
func (s *source) hasResources(offset, end int) bool {
	for offset < end {
		header := s.peekAt(offset, 1+binary.MaxVarintLen32)
		if len(header) == 0 || header[0] != requestTag {
			return false
		}

		size, n := protowire.ConsumeVarint(header[1:])
		if n < 0 || size > maxResumeBytes {
			return false
		}

		offset += 1 + n + int(size)
	}
	return offset == end
}
