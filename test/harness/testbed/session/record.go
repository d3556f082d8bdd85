package session

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/test/harness/testbed"
)

// Record runs the session in real time on a new testbed, whose source code is in sourceDir. It
// writes otlp.jsonl.zst to dir, followed by truth.json if the session completes.
func (s *Session) Record(ctx context.Context, sourceDir, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	file, err := os.Create(filepath.Join(dir, "otlp.jsonl.zst"))
	if err != nil {
		return err
	}

	encoder, err := zstd.NewWriter(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}

	receiver := &receiver{out: encoder}
	server := httptest.NewServer(receiver.handler())
	truth, err := s.run(ctx, testbed.Config{SourceDir: sourceDir, Endpoint: server.URL, Env: s.Env})
	server.Close()
	if err := errors.Join(err, receiver.err, encoder.Close(), file.Close()); err != nil {
		return err
	}

	data, err := json.MarshalIndent(truth, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "truth.json"), append(data, '\n'), 0o644)
}

// receiver writes uncompressed OTLP/HTTP protobuf requests as JSON lines, in arrival order.
type receiver struct {
	mu  sync.Mutex // guards the fields below
	out io.Writer
	err error // first error
}

func (rc *receiver) handler() http.Handler {
	mux := http.NewServeMux()
	for name, signal := range map[string]otlp.Signal{"traces": otlp.SignalTraces, "logs": otlp.SignalLogs, "metrics": otlp.SignalMetrics} {
		mux.HandleFunc("POST /v1/"+name, func(_ http.ResponseWriter, r *http.Request) {
			// A replica that is killed can leave an incomplete request.
			if body, err := io.ReadAll(r.Body); err == nil {
				rc.write(signal, body)
			}
		})
	}
	return mux
}

func (rc *receiver) write(signal otlp.Signal, body []byte) {
	rc.mu.Lock()
	defer rc.mu.Unlock()

	line, err := otlp.AppendJSON(nil, signal, body)
	if err == nil {
		_, err = rc.out.Write(append(line, '\n'))
	}
	if rc.err == nil {
		rc.err = err
	}
}
