package otlpfile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxWindowBytes limits the zstd window, which the decoder allocates. It is the size for zstd --long=31.
	maxWindowBytes = 2 << 30

	magicBytes = 4
	gzipMagic  = "\x1f\x8b\x08"
	zstdMagic  = "\x28\xb5\x2f\xfd"
	// skippableMagic begins the output of pzstd.
	skippableMagic = "\x50\x2a\x4d\x18"
)

var errWindowTooLarge = fmt.Errorf("zstd window size exceeds the limit of %d GiB; decompress the file first", maxWindowBytes>>30)

func isCompressed(head []byte) bool {
	isZstd := bytes.HasPrefix(head, []byte(zstdMagic)) || bytes.HasPrefix(head, []byte(skippableMagic))
	return isZstd || bytes.HasPrefix(head, []byte(gzipMagic))
}

func newDecompressor(r io.Reader, head []byte) (io.ReadCloser, error) {
	if bytes.HasPrefix(head, []byte(gzipMagic)) {
		return gzip.NewReader(r)
	}

	in, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindowBytes))
	if err != nil {
		return nil, err
	}
	return in.IOReadCloser(), nil
}

// decompress returns the content of a compressed message.
func decompress(message []byte, maxBytes int) ([]byte, error) {
	out, err := newDecompressor(bytes.NewReader(message), message)
	if err != nil {
		return nil, err
	}
	defer out.Close()

	content, err := io.ReadAll(io.LimitReader(out, int64(maxBytes)+1))
	if len(content) > maxBytes {
		return nil, ErrTooLarge
	}
	return content, err
}

// exceedsWindow reports whether head is a zstd frame whose window is too large. The errors of the decoder
// do not distinguish such a frame from a damaged block.
func exceedsWindow(head []byte) bool {
	var header zstd.Header
	if header.Decode(head) != nil {
		return false
	}
	if header.SingleSegment {
		return header.FrameContentSize > maxWindowBytes
	}
	return header.WindowSize > maxWindowBytes
}

// isOutputIntact reports whether a decompressor failed because its input was truncated or followed by
// other data. It detects other damage late, often only by the final checksum.
func isOutputIntact(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, gzip.ErrHeader) || errors.Is(err, zstd.ErrMagicMismatch)
}
