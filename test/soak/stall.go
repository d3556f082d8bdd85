package soak

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

// stallAfterBytes is how much a stalled export sends, which is half its declared length.
const stallAfterBytes = 500_000

// stall repeatedly opens a connection and starts an export that never completes. The server must
// reject it or time it out.
func stall(stopCtx context.Context, target *program.Ingestion, overHTTP bool) error {
	var protocols http.Protocols
	url, kind, half := "http://"+target.HTTP+"/v1/traces", "application/x-protobuf", make([]byte, stallAfterBytes)
	if protocols.SetHTTP1(overHTTP); !overHTTP {
		protocols.SetUnencryptedHTTP2(true)

		url, kind = "http://"+target.GRPC+"/opentelemetry.proto.collector.trace.v1.TraceService/Export", "application/grpc"
		half = append([]byte{0, 0, stallAfterBytes * 2 >> 16, stallAfterBytes * 2 >> 8 & 0xff, stallAfterBytes * 2 & 0xff}, half...) // gRPC prefix: uncompressed, length
	}

	for stopCtx.Err() == nil {
		transport := &http.Transport{Protocols: &protocols}
		req, err := http.NewRequestWithContext(stopCtx, http.MethodPost, url, io.MultiReader(bytes.NewReader(half), blockingReader{stopCtx.Done()}))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", kind)
		req.Header.Set("Te", "trailers")
		if overHTTP {
			req.ContentLength = 2 * stallAfterBytes
		}
		if resp, err := transport.RoundTrip(req); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body) // any response is acceptable
			_ = resp.Body.Close()
		}
		transport.CloseIdleConnections()

		_ = program.Sleep(stopCtx, 100*time.Millisecond)
	}
	return nil
}

// blockingReader blocks until done is closed.
type blockingReader struct{ done <-chan struct{} }

// Read implements io.Reader.
func (s blockingReader) Read([]byte) (int, error) {
	<-s.done
	return 0, io.ErrUnexpectedEOF
}
