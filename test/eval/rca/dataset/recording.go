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

// LoadRecording reads truth.json and otlp.jsonl.zst, which has one request per line. The requests stay
// JSON, so the result does not depend on the file reader of "triflow diagnose".
func LoadRecording(dir string) (*Data, error) {
	d := new(Data)
	if err := readJSON(filepath.Join(dir, "truth.json"), &d.Truth); err != nil {
		return nil, err
	}
	var err error
	if d.Requests, err = readRequests(filepath.Join(dir, "otlp.jsonl.zst")); err != nil {
		return nil, err
	}
	return d, nil
}

func readRequests(path string) ([]Request, error) {
	lines, err := decompress(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	requests, err := batchLines(lines)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return requests, nil
}

// linesPerBatch is about 10 s of a recording.
const linesPerBatch = 40

// batchLines merges consecutive requests by signal, which makes a replay much cheaper.
func batchLines(text []byte) (requests []Request, err error) {
	prefixes := []string{otlp.SignalTraces: `{"resourceSpans":[`, otlp.SignalLogs: `{"resourceLogs":[`, otlp.SignalMetrics: `{"resourceMetrics":[`}
	suffix := []byte("]}")
	for lines := range slices.Chunk(slices.Collect(bytes.Lines(text)), linesPerBatch) {
		resources := make([][][]byte, len(prefixes))
		for _, line := range lines {
			line = bytes.TrimSpace(line)
			signal := slices.IndexFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) })
			if signal < 0 || !bytes.HasSuffix(line, suffix) {
				return nil, fmt.Errorf("not a compact export request: %.40q", line)
			}

			resources[signal] = append(resources[signal], line[len(prefixes[signal]):len(line)-len(suffix)])
		}

		for signal, list := range resources {
			if len(list) > 0 {
				body := slices.Concat([]byte(prefixes[signal]), bytes.Join(list, []byte(",")), suffix)
				requests = append(requests, Request{otlp.Signal(signal), "application/json", body})
			}
		}
	}
	return requests, nil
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
