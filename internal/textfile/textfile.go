// Package textfile decodes the text files of users. A file is UTF-8, or UTF-16 with a byte order mark,
// as Windows PowerShell writes it. The result is UTF-8 without that mark. All functions are safe for
// concurrent use.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding reports text in another encoding, such as Windows-1252.
var ErrEncoding = errors.New("the text has another encoding, or is binary; save the file as UTF-8")

// NewReader returns a reader of the decoded text. It does not validate the text, and does not change
// data without a byte order mark.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Decode is like NewReader for data in memory.
func Decode(data []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(data))) // the decoders replace invalid input

	return text
}

// IsValid reports whether decoded text is UTF-8 without NUL bytes, which UTF-16 without a byte order mark has.
func IsValid(text []byte) bool { return utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 }

// FirstInvalidLine returns the first line of decoded text that is not valid, counted from 1, or else 0.
func FirstInvalidLine(text []byte) int {
	number := 0

	for line := range bytes.Lines(text) {
		number++

		if !IsValid(line) {
			return number
		}
	}

	return 0
}

// Validate returns ErrEncoding with the FirstInvalidLine, or nil. It quotes no text.
func Validate(text []byte) error {
	if line := FirstInvalidLine(text); line > 0 {
		return fmt.Errorf("line %d: %w", line, ErrEncoding)
	}

	return nil
}

// Read returns the decoded and validated text of a file. Its errors name the file.
func Read(path string) ([]byte, error) {
	text, err := ReadUnchecked(path)
	if err != nil {
		return nil, err
	}

	if err := Validate(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return text, nil
}

// ReadUnchecked is like Read for a format that allows other bytes, as PEM does between its blocks.
func ReadUnchecked(path string) ([]byte, error) {
	data, err := os.ReadFile(path)

	return Decode(data), err
}
