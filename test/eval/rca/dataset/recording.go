package dataset

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/pkg/otlp"
)

// Load reads the recording in dir, which has either faults.json or truth.json.
func Load(dir string) (*Data, error) {
	if len(glob(dir, "faults.json")) > 0 {
		return loadSequence(dir)
	}

	return LoadRecording(dir)
}

// LoadRecording reads truth.json and the telemetry beside it, which has one request per line. The
// requests stay JSON, so the result does not depend on the file reader of "triflow diagnose".
func LoadRecording(dir string) (*Data, error) {
	requests, err := readRequests(dir)
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, "truth.json")
	var fields map[string]json.RawMessage
	if err := readJSON(path, &fields); err != nil {
		return nil, err
	}

	d := &Data{Requests: requests}
	if isFromTestbed := fields["start"] != nil; isFromTestbed {
		return d, readJSON(path, &d.Truth)
	}

	a := annotation{Name: filepath.Base(dir)}
	if err := readStrictJSON(path, &a); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	d.Truth, err = annotatedTruth(requests, a)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, nil
}

// loadSequence reads faults.json and the telemetry beside it.
func loadSequence(dir string) (*Data, error) {
	requests, err := readRequests(dir)
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, "faults.json")

	var annotations []annotation
	if err := readStrictJSON(path, &annotations); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	truth, err := annotatedTruth(requests, annotations...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &Data{Requests: requests, Truth: truth}, nil
}

// readRequests reads the telemetry of the recording in dir.
func readRequests(dir string) ([]Request, error) {
	files := append(glob(dir, "otlp.jsonl.zst"), glob(dir, "telemetry.jsonl.zst")...)
	if len(files) != 1 {
		return nil, fmt.Errorf("%s must contain either otlp.jsonl.zst or telemetry.jsonl.zst", dir)
	}

	path := files[0]

	lines, err := Decompress(path)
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
	number := 0
	for lines := range slices.Chunk(slices.Collect(bytes.Lines(text)), linesPerBatch) {
		resources := make([][][]byte, len(prefixes))
		for _, line := range lines {
			number++
			if len(bytes.TrimSpace(line)) == 0 {
				continue
			}

			compact := jsontext.Value(bytes.Clone(line))
			if err := compact.Compact(); err != nil {
				return nil, fmt.Errorf("line %d: %w", number, err)
			}

			line = compact
			signal := slices.IndexFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) })
			if signal < 0 || !bytes.HasSuffix(line, suffix) {
				return nil, fmt.Errorf("line %d is not an OTLP/JSON export request: %.40q", number, line)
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

// Decompress returns the contents of a file that zstd has compressed.
func Decompress(path string) ([]byte, error) {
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
