package otlpfile

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

// readBytes is the usual size of a read.
const readBytes = 16 << 10

// source is a buffered reader that tracks its position. Unlike bufio.Reader, it can peek at a record of
// any size, so the search for the next record can begin inside a damaged one.
type source struct {
	r        io.Reader
	buffer   []byte
	unread   []byte // a part of buffer
	err      error  // the first error of r
	offset   int64
	newlines int
}

// peek returns the next n bytes, or fewer at the end. They are valid until the next peek or read.
func (s *source) peek(n int) []byte {
	for len(s.unread) < n && s.err == nil {
		// Grow the buffer as data arrives, because n may come from a damaged length prefix.
		size := len(s.unread)
		if size == cap(s.unread) {
			s.buffer = slices.Grow(s.buffer[:0], size+max(size/2, readBytes))
			s.unread = s.buffer[:copy(s.buffer[:size], s.unread)]
		}

		added, err := s.r.Read(s.unread[size:cap(s.unread)])
		s.unread = s.unread[:size+added]
		s.err = err
	}
	return s.unread[:min(n, len(s.unread))]
}

// peekAt is like peek, but begins offset bytes ahead.
func (s *source) peekAt(offset, n int) []byte {
	b := s.peek(offset + n)
	return b[min(offset, len(b)):]
}

// discard consumes n bytes that peek has returned.
func (s *source) discard(n int) {
	s.newlines += bytes.Count(s.unread[:n], []byte("\n"))
	s.offset += int64(n)
	s.unread = s.unread[n:]
}

func (s *source) atEnd() bool { return len(s.peek(1)) == 0 }

// atAny reports whether the next byte is one of the given ASCII characters.
func (s *source) atAny(characters string) bool { return bytes.ContainsAny(s.peek(1), characters) }

// readError returns the error of the underlying reader, unless it is io.EOF.
func (s *source) readError() error {
	if errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

func (s *source) Read(p []byte) (int, error) {
	if s.atEnd() {
		return 0, s.err
	}

	n := copy(p, s.unread)
	s.discard(n)
	return n, nil
}

// ReadByte keeps the gzip reader from reading past its stream.
func (s *source) ReadByte() (byte, error) {
	if s.atEnd() {
		return 0, s.err
	}

	b := s.unread[0]
	s.discard(1)
	return b, nil
}

// lookahead reads from a source without consuming it. It returns ErrTooLarge after maxBytes.
type lookahead struct {
	in       *source
	offset   int
	maxBytes int
}

func (l *lookahead) Read(p []byte) (int, error) {
	if l.offset >= l.maxBytes {
		return 0, ErrTooLarge
	}

	next := l.in.peekAt(l.offset, min(readBytes, l.maxBytes-l.offset))
	if len(next) == 0 {
		return 0, io.EOF
	}

	n := copy(p, next)
	l.offset += n
	return n, nil
}
