// Package offline reads telemetry files and sends them to services in the same process.
package offline

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// maxRequestBytes is the size at which requests are split, well below the limit of ingestion.
const maxRequestBytes = 4 << 20

// Input holds either one bundle or OTLP requests.
type Input struct {
	BundlePath string
	Bundle     []byte
	// Requests is sorted by time, so the order of the files does not matter.
	Requests []otlpfile.Request
	// Warnings describes skipped files and items.
	Warnings []string
}

// Read reads files, and directories recursively. In a directory it skips files that are clearly not
// telemetry. Any other unreadable or damaged file is an error.
func Read(paths []string) (*Input, error) {
	in := new(Input)
	for _, path := range paths {
		if err := in.addPath(path); err != nil {
			return nil, err
		}
	}

	switch {
	case in.Bundle != nil && len(in.Requests) > 0:
		return nil, fmt.Errorf("%s: a bundle cannot be combined with OTLP files", in.BundlePath)
	case in.Bundle == nil && len(in.Requests) == 0:
		return nil, fmt.Errorf("no spans, log records or metric points in %s", strings.Join(paths, ", "))
	}
	slices.SortStableFunc(in.Requests, func(a, b otlpfile.Request) int { return cmp.Compare(a.FirstUnixNano(), b.FirstUnixNano()) })
	return in, nil
}

func (in *Input) addPath(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		// The separator makes WalkDir follow a symbolic link.
		return filepath.WalkDir(path+string(filepath.Separator), in.addEntry)
	}

	content, err := readFile(path)
	if err != nil {
		return err
	}
	return in.add(path, content)
}

func (in *Input) addEntry(path string, entry fs.DirEntry, err error) error {
	if err != nil || entry.IsDir() {
		return err
	}

	content, err := readFile(path)
	if err != nil {
		return err
	}

	err = in.add(path, content)
	if err == nil {
		return nil
	}

	isOtherJSON := errors.Is(err, otlpfile.ErrNotOTLP) && json.Valid(content)
	isOtherFile := !hasTelemetryExtension(path) && !evidence.IsBundle(content)
	if isOtherJSON || isOtherFile {
		in.Warnings = append(in.Warnings, fmt.Sprintf("skipped %s, which is not OTLP", path))
		return nil
	}
	return err
}

func hasTelemetryExtension(path string) bool {
	extensions := []string{".json", ".jsonl", ".ndjson", ".pb", ".binpb", ".proto", ".bin", ".otlp", ".gz", ".zst", ".bundle"}
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
}

func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > otlpfile.MaxBytes {
		return nil, fmt.Errorf("%s: size must be at most %d bytes, got %d", path, otlpfile.MaxBytes, info.Size())
	}
	return os.ReadFile(path)
}

func (in *Input) add(path string, content []byte) error {
	if evidence.IsBundle(content) {
		if in.Bundle != nil {
			return fmt.Errorf("%s: a bundle cannot be combined with another (%s)", path, in.BundlePath)
		}

		in.BundlePath, in.Bundle = path, content
		return nil
	}

	requests, err := otlpfile.Read(content)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	invalid := 0
	example := ""
	for _, r := range requests {
		for _, rejection := range r.Rejected {
			invalid += rejection.Items
			if example == "" {
				example = rejection.Path + ": " + rejection.Text
			}
		}

		parts, err := otlp.Split(r.Signal, r.Body, otlp.Limits{Bytes: maxRequestBytes})
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}

		for _, part := range parts {
			in.Requests = append(in.Requests, otlpfile.Request{Signal: r.Signal, Body: part.Bytes})
		}
	}
	if invalid > 0 {
		in.Warnings = append(in.Warnings, fmt.Sprintf("%s: skipped %d invalid items, such as %s", path, invalid, example))
	}
	return nil
}
