package otlpfile

import (
	"errors"
	"fmt"
	"io"
)

// stickyReader repeats the first error of r.
type stickyReader struct {
	r   io.Reader
	err error
}

func (s *stickyReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}

// limitedReader returns ErrTooLarge if r has more than the remaining bytes.
type limitedReader struct {
	r         io.Reader
	remaining int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	if l.remaining < 0 {
		return 0, ErrTooLarge
	}

	n, err := l.r.Read(p[:min(int64(len(p)), l.remaining+1)])
	l.remaining -= int64(n)
	return n, err
}

// decompressedReader adds the position to the errors of a decompressor.
type decompressedReader struct {
	r      io.Reader
	offset int64
}

func (d *decompressedReader) Read(p []byte) (int, error) {
	n, err := d.r.Read(p)
	d.offset += int64(n)

	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("decompress: %w after %d bytes of output", err, d.offset)
	}
	return n, err
}
