// Package jsonreader adapts jsontext.Decoder for transcoding JSON to OTLP. It limits nesting, reads
// strings without allocating, and preserves invalid UTF-8 so that otlp.Request can report it.
package jsonreader

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// Error describes invalid or unexpected JSON.
type Error struct {
	Path   string // such as "spans[2].name"; set by the caller of Read
	Offset int    // in bytes
	Text   string
}

func (e *Error) Error() string {
	if e.Path == "" {
		return fmt.Sprintf("%s at byte %d", e.Text, e.Offset)
	}
	return fmt.Sprintf("%s: %s at byte %d", e.Path, e.Text, e.Offset)
}

// Reader reads one JSON document. On an error, its methods abort the enclosing call to Read.
// Returned slices are valid until the next call.
type Reader struct {
	dec      *jsontext.Decoder
	maxDepth int
	buf      []byte // the last unescaped string
}

// abort is the panic value that unwinds to Read.
type abort struct{ error }

// Read calls value, which must consume the single JSON value in b. It returns an *Error, or the
// error passed to Stop.
func Read(b []byte, maxDepth int, value func(*Reader)) (err error) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case abort:
			err = v.error
		default:
			panic(v)
		}
	}()
	// The decoder reads a bytes.Buffer in place.
	dec := jsontext.NewDecoder(bytes.NewBuffer(b), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	r := &Reader{dec: dec, maxDepth: maxDepth}
	value(r)
	if rest := bytes.TrimLeft(b[dec.InputOffset():], " \t\r\n"); len(rest) > 0 {
		r.FailAt(len(b)-len(rest), "invalid character %q after the end of the JSON value", rest[0])
	}
	return nil
}

// Stop aborts Read with err.
func (r *Reader) Stop(err error) { panic(abort{err}) }

// FailAt aborts Read with an *Error at the given byte offset.
func (r *Reader) FailAt(offset int, format string, args ...any) {
	r.Stop(&Error{Offset: offset, Text: fmt.Sprintf(format, args...)})
}

func (r *Reader) failSyntax(err error) {
	offset := r.Pos()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset, err = int(syntax.ByteOffset), syntax.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		r.FailAt(offset, "JSON input ends early")
	}
	r.FailAt(offset, "%v", err)
}

// Pos returns the byte offset of the next token.
func (r *Reader) Pos() int {
	rest := r.dec.UnreadBuffer()
	return int(r.dec.InputOffset()) + len(rest) - len(bytes.TrimLeft(rest, " \t\r\n:,"))
}

// Depth returns the number of open objects and arrays.
func (r *Reader) Depth() int { return r.dec.StackDepth() }

// Peek returns the kind of the next token, or 0 if reading it would fail.
func (r *Reader) Peek() jsontext.Kind { return r.dec.PeekKind() }

// Describe names the type of the next value for an error message.
func (r *Reader) Describe() string {
	switch r.Peek() {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "a bool"
	case 'n':
		return "null"
	}
	return "a number"
}

func (r *Reader) delimiter() {
	if _, err := r.dec.ReadToken(); err != nil {
		r.failSyntax(err)
	}
	if r.Depth() > r.maxDepth {
		r.FailAt(r.Pos(), "JSON nested deeper than %d", r.maxDepth)
	}
}

// Array reads the next value, which must be an array. element must consume each element.
func (r *Reader) Array(element func(i int)) {
	r.delimiter()

	for i := 0; r.Peek() != ']'; i++ {
		element(i)
	}
	r.delimiter()
}

// Object reads the next value, which must be an object. member must consume each member's value.
func (r *Reader) Object(member func(key []byte)) {
	r.delimiter()

	for r.Peek() == '"' {
		member(r.Text())
	}
	r.delimiter()
}

// Skip discards the next value. Unlike jsontext's SkipValue, it enforces the depth limit.
func (r *Reader) Skip() {
	switch r.Peek() {
	case '{':
		r.Object(func([]byte) { r.Skip() })
	case '[':
		r.Array(func(int) { r.Skip() })
	default:
		r.Text()
	}
}

// SkipUnchecked is three times as fast as Skip, but enforces only the depth limit of jsontext.
func (r *Reader) SkipUnchecked() {
	if _, err := r.dec.ReadValue(); err != nil {
		r.failSyntax(err)
	}
}

// Text reads a scalar. It returns the content of a string, or the literal text of any other type.
func (r *Reader) Text() []byte {
	v, err := r.dec.ReadValue()
	switch {
	case err != nil:
		r.failSyntax(err)
	case v[0] != '"':
		return v
	case bytes.IndexByte(v, '\\') < 0:
		return v[1 : len(v)-1]
	}
	// AppendUnquote replaces unpaired surrogates and invalid UTF-8 with U+FFFD, and can report no
	// other error here. Put one invalid byte back, so that the repair is detected downstream.
	r.buf, err = jsontext.AppendUnquote(r.buf[:0], v)
	if err != nil && !utf8.Valid(v) {
		return bytes.Replace(r.buf, []byte("\uFFFD"), []byte{0xff}, 1)
	}
	return r.buf
}

// Quote quotes an input value for an error message, or describes its length if it is long.
func Quote(s []byte) string {
	if len(s) > 48 {
		return fmt.Sprintf("%d characters", len(s))
	}
	return fmt.Sprintf("%q", s)
}
