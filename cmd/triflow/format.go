package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/storage/format"
)

// formatMarker is the name of an empty file in each service's data directory.
const formatMarker = "format-%d"

// checkFormats returns an error if this version cannot read the directory of any service in data,
// including services that it does not run or know. It changes nothing.
func checkFormats(data string) error {
	markers, _ := fs.Glob(os.DirFS(data), "*/format-*") // fails only for an invalid pattern
	for _, marker := range markers {
		var number int
		if _, err := fmt.Sscanf(filepath.Base(marker), formatMarker, &number); err != nil {
			continue
		}
		if err := format.Check(filepath.Join(data, filepath.Dir(marker)), number); err != nil {
			return err
		}
	}
	return nil
}

// markFormat marks a new service directory. It rejects one that has stores but no marker.
func markFormat(dir string) error {
	marker := filepath.Join(dir, fmt.Sprintf(formatMarker, format.Current))
	if _, err := os.Stat(marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if e.IsDir() && e.Name() != "lost+found" {
			return fmt.Errorf("%s is missing, so the format of the directory is unknown; restore the file, or move the directory away", marker)
		}
	}

	f, err := os.Create(marker)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
