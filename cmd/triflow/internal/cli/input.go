package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/triflow/triflow/pkg/trace/recording"
)

// ReadFileOrStdin calls read with the named file, or with standard input if path is "-".
func ReadFileOrStdin(path string, read func(io.Reader) error) error {
	if path == "-" {
		return read(os.Stdin)
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := read(f); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// ReadTraces reads files with readFile, in any format that package otlpfile supports. It prints
// warnings about damaged records to stderr.
func ReadTraces(files []string, readFile func(string) ([]byte, error), stderr io.Writer) (*recording.Recording, error) {
	all := new(recording.Recording)
	for _, file := range files {
		b, err := readFile(file)
		if err != nil {
			return nil, fmt.Errorf("read traces: %w", err)
		}

		earlier := len(all.Warnings)
		if err := all.Add(b); err != nil {
			return nil, fmt.Errorf("read traces from %s: %w", file, err)
		}

		for _, warning := range all.Warnings[earlier:] {
			Warn(stderr, file+": "+warning)
		}
	}
	return all, nil
}
