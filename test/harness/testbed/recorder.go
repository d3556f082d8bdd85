package testbed

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/otlp"
)

// startRecorder returns the URL of a proxy for endpoint that writes each request to a file in dir.
func (tb *Testbed) startRecorder(dir, endpoint string) (string, error) {
	target, err := url.Parse(endpoint)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}

	mux, proxy := http.NewServeMux(), httputil.NewSingleHostReverseProxy(target)
	for name, signal := range map[string]otlp.Signal{"traces": otlp.SignalTraces, "logs": otlp.SignalLogs, "metrics": otlp.SignalMetrics} {
		file, err := os.Create(filepath.Join(dir, name+".jsonl"))
		if err != nil {
			return "", err
		}

		tb.cleanups = append(tb.cleanups, file.Close)
		mux.HandleFunc("POST /v1/"+name, func(w http.ResponseWriter, r *http.Request) {
			if err := record(file, signal, r); err != nil {
				http.Error(w, "record request: "+err.Error(), http.StatusInternalServerError)
				return
			}
			proxy.ServeHTTP(w, r)
		})
	}
	return tb.serve(mux), nil
}

// record appends an uncompressed protobuf request to file and restores the body of r.
func record(file *os.File, signal otlp.Signal, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}

	r.Body = io.NopCloser(bytes.NewReader(body))
	line, err := otlp.AppendJSON(nil, signal, body)
	if err != nil {
		return err
	}

	_, err = file.Write(append(line, '\n')) // os.File serializes concurrent writes
	return err
}
