package dataset

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/pkg/otlp"
)

// LoadRecording reads truth.json and otlp.jsonl.zst, which has one request per line. The requests are
// not converted, so the result does not depend on the file reader of "triflow diagnose".
func LoadRecording(dir string) (*Data, error) {
	d := new(Data)
	if err := readJSON(filepath.Join(dir, "truth.json"), &d.Truth); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "otlp.jsonl.zst")
	lines, err := decompress(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	prefixes := []string{otlp.SignalTraces: `{"resourceSpans"`, otlp.SignalLogs: `{"resourceLogs"`, otlp.SignalMetrics: `{"resourceMetrics"`}
	for line := range bytes.Lines(lines) {
		signal := slices.IndexFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) })
		if signal < 0 {
			return nil, fmt.Errorf("%s:%d: not an export request", path, len(d.Requests)+1)
		}
		d.Requests = append(d.Requests, Request{otlp.Signal(signal), "application/json", line})
	}
	return d, nil
}

func decompress(path string) ([]byte, error) {
	compressed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	decoder, err := zstd.NewReader(nil)
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(compressed, nil)
}
