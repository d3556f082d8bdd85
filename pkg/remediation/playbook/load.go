package playbook

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Read returns the file at path or, for a directory, its .yaml and .yml files in name order. It
// ignores hidden files and subdirectories. An empty path gives no files.
func Read(path string) ([]File, error) {
	if path == "" {
		return nil, nil
	}

	names, err := fileNames(path)
	if err != nil {
		return nil, err
	}
	if len(names) > maxPlaybooks {
		return nil, fmt.Errorf("%s: must have at most %d playbook files, got %d", path, maxPlaybooks, len(names))
	}

	files := make([]File, len(names))
	for i, name := range names {
		if files[i], err = readFile(name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func fileNames(path string) ([]string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, err
	}

	entries, err := os.ReadDir(path)
	var names []string
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		isYAML := ext == ".yaml" || ext == ".yml"
		isHidden := strings.HasPrefix(e.Name(), ".")
		if isYAML && !isHidden && !e.IsDir() {
			names = append(names, filepath.Join(path, e.Name()))
		}
	}

	return names, err
}

func readFile(name string) (File, error) {
	f, err := os.Open(name)
	if err != nil {
		return File{}, err
	}
	defer f.Close()

	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1)) // Parse rejects the excess
	return File{Name: name, Text: text}, err
}

// Equal reports whether two results of Read are the same, so that there is no need to parse again.
func Equal(a, b []File) bool {
	return slices.EqualFunc(a, b, func(x, y File) bool { return x.Name == y.Name && bytes.Equal(x.Text, y.Text) })
}
