package receiver

import (
	"bytes"
	"compress/gzip"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// decompress decodes gzip or zstd under the same limits as readAll.
func (req *exportRequest) decompress(encoding string, compressed []byte) (*buffer.Buffer, *rejection) {
	if len(compressed) == 0 { // the zstd decoder accepts empty input
		return nil, rejectf(malformed, "decompress %s: %v", encoding, io.ErrUnexpectedEOF)
	}

	u := req.rcv.decompressors.get()
	defer req.rcv.decompressors.put(u)

	src := bytes.NewReader(compressed) // gzip has a fast path for *bytes.Reader
	var err error
	var out io.Reader
	if encoding == "zstd" {
		size := zstdWindowSize(compressed)
		if size > maxZstdWindow {
			return nil, rejectf(malformed, "decompress zstd: window of %d bytes exceeds the limit of %d", size, maxZstdWindow)
		}
		if rej := req.reserve(int64(size)); rej != nil {
			return nil, rej
		}

		out, err = u.zstd, u.zstd.Reset(src)
	} else {
		out, err = &u.gzip, u.gzip.Reset(src)
	}
	if err != nil {
		return nil, rejectf(malformed, "decompress %s: %v", encoding, err)
	}
	return req.readAll("decompress "+encoding, out, -1)
}

// zstdWindowSize returns the window size of the first frame.
func zstdWindowSize(compressed []byte) uint64 {
	var h zstd.Header
	if h.Decode(compressed) != nil {
		return 0 // the decoder reports the error
	}
	return h.WindowSize
}

type decompressor struct {
	gzip gzip.Reader
	zstd *zstd.Decoder
}

// decompressorPool limits concurrent decompression, and with it the memory of decoder windows.
type decompressorPool chan *decompressor

func newDecompressorPool(n int) (decompressorPool, error) {
	all := make(decompressorPool, n)
	for range n {
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		all <- &decompressor{zstd: z}
	}
	return all, nil
}

func (dp decompressorPool) get() *decompressor { return <-dp }

func (dp decompressorPool) put(p *decompressor) { dp <- p }
