package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// formatMarker names an empty file in each service's data directory. Change the number whenever a
// stored format changes incompatibly.
const formatMarker = "format-5"

// checkFormat marks a new data directory, and rejects one that holds stores of another format, which
// could otherwise be misread or ignored.
func checkFormat(dir string) error {
	marker := filepath.Join(dir, formatMarker)
	if _, err := os.Stat(marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && e.Name() != "lost+found" }) {
		return fmt.Errorf("%s was written by an incompatible version of Triflow; use an empty data directory", dir)
	}
	f, err := os.Create(marker)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
