package loadgen

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// CompressedBodies is the number of compressed requests that each connection cycles through.
const CompressedBodies = 8

// compressedSource holds requests compressed in advance to save CPU during the load. Their IDs
// repeat on each cycle.
type compressedSource struct {
	bodies [][]byte
	index  int
}

// precompress compresses the next requests of r at the default gzip or zstd level.
func precompress(r *Request, encoding string, now time.Time) (*compressedSource, error) {
	p := &compressedSource{}
	for range CompressedBodies {
		var body bytes.Buffer
		w, err := compressor(&body, encoding)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(r.Next(now)); err != nil {
			return nil, fmt.Errorf("compress: %w", err)
		}
		if err := w.Close(); err != nil {
			return nil, fmt.Errorf("compress: %w", err)
		}

		p.bodies = append(p.bodies, body.Bytes())
	}
	return p, nil
}

func compressor(to io.Writer, encoding string) (io.WriteCloser, error) {
	switch encoding {
	case "gzip":
		return gzip.NewWriter(to), nil
	case "zstd":
		return zstd.NewWriter(to, zstd.WithEncoderConcurrency(1))
	}
	return nil, fmt.Errorf("encoding must be gzip or zstd, got %q", encoding)
}

// Next implements Source. It does not update timestamps.
func (s *compressedSource) Next(time.Time) []byte {
	body := s.bodies[s.index]
	s.index = (s.index + 1) % len(s.bodies)
	return body
}
