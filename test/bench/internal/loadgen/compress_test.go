package loadgen

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

func TestCompressedSourceCyclesDistinctRequests(t *testing.T) {
	for encoding, decompress := range map[string]func(io.Reader) (io.Reader, error){
		"gzip": func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
		"zstd": func(r io.Reader) (io.Reader, error) { return zstd.NewReader(r, zstd.WithDecoderConcurrency(1)) },
	} {
		sources, err := Load{Connections: 2, Transport: Transport{HTTP: true, Encoding: encoding}, Shape: WideShape(50)}.Sources()
		require.NoError(t, err)

		ids := map[string]bool{}
		for _, e := range sources {
			first := bytes.Clone(e.Next(time.Now()))
			for body, n := first, 0; n < CompressedBodies; n++ {
				r, err := decompress(bytes.NewReader(body))
				require.NoError(t, err)
				plain, err := io.ReadAll(r)
				require.NoError(t, err)

				for _, s := range decode(t, plain) {
					ids[string(s.GetSpanId())] = true
				}

				body = e.Next(time.Now())
				require.Equal(t, n == CompressedBodies-1, bytes.Equal(first, body))
			}
		}
		require.Len(t, ids, 2*CompressedBodies*50, encoding)
	}
}

func TestRejectsUnknownEncoding(t *testing.T) {
	_, err := Load{Connections: 1, Transport: Transport{HTTP: true, Encoding: "br"}, Shape: WideShape(50)}.Sources()
	require.EqualError(t, err, `encoding must be gzip or zstd, got "br"`)
}
