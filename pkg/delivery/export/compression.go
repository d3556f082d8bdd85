package export

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Compression is the compression algorithm for requests.
type Compression string

const (
	// Gzip is the default because OTLP requires servers to support it. At the fastest level it
	// takes 0.87 µs of CPU per 473-byte span for a ratio of 6.4 (compress/gzip at its default
	// level: 4.7 µs for 7.0). That pays off even at 1 Gbit/s, where the raw span takes 3.8 µs.
	Gzip Compression = "gzip"
	// Zstd takes 1.0 µs for the same span and reaches a ratio of 8.5. Server support is optional.
	Zstd Compression = "zstd"
	// None suits a backend on the same host.
	None Compression = "none"
)

type compressWriter interface {
	io.WriteCloser
	Reset(io.Writer)
}

// compressor compresses requests. It is safe for concurrent use.
type compressor struct {
	kind Compression
	pool sync.Pool // of compressWriter
}

// newCompressor returns nil for None.
func newCompressor(kind Compression) *compressor {
	p := &compressor{kind: kind}
	switch kind {
	case Gzip:
		p.pool.New = func() any {
			w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
			return w
		}
	case Zstd:
		p.pool.New = func() any {
			w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)) // the options are valid
			return w
		}
	default:
		return nil
	}
	return p
}

// compressTo compresses the concatenation of fragments to out.
func (c *compressor) compressTo(out io.Writer, fragments ...[]byte) error {
	w := c.pool.Get().(compressWriter)
	defer c.pool.Put(w)
	w.Reset(out)

	for _, b := range fragments {
		if _, err := w.Write(b); err != nil {
			return fmt.Errorf("compress with %s: %w", c.kind, err)
		}
	}
	if err := w.Close(); err != nil {
		return fmt.Errorf("compress with %s: %w", c.kind, err)
	}
	return nil
}

func (c *compressor) compress(fragments ...[]byte) []byte {
	var out bytes.Buffer
	_ = c.compressTo(&out, fragments...) // writes to a bytes.Buffer cannot fail
	return out.Bytes()
}

// Type implements grpc.Compressor.
func (c *compressor) Type() string { return string(c.kind) }

// Do implements grpc.Compressor.
func (c *compressor) Do(w io.Writer, message []byte) error { return c.compressTo(w, message) }
