package dataset

import (
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

func glob(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are constant and valid
	for i, path := range paths {
		paths[i] = filepath.Join(dir, path)
	}
	return paths
}

func readJSON(path string, v any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(content, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// Table is a CSV file. All rows are as long as the header.
type Table struct {
	Header []string
	Rows   [][]string
}

// ReadTable reads a CSV file, which is compressed if its name ends in .gz.
func ReadTable(dir, name string) (Table, error) {
	file, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return Table{}, err
	}
	defer file.Close()
	var in io.Reader = file
	if filepath.Ext(name) == ".gz" {
		if in, err = gzip.NewReader(file); err != nil {
			return Table{}, fmt.Errorf("%s: %w", file.Name(), err)
		}
	}

	rows, err := csv.NewReader(in).ReadAll()
	if err != nil {
		return Table{}, fmt.Errorf("%s: %w", file.Name(), err)
	}
	if len(rows) == 0 {
		return Table{}, fmt.Errorf("%s: missing header", file.Name())
	}
	return Table{rows[0], rows[1:]}, nil
}

// readOptionalTable returns an empty table if the file does not exist.
func readOptionalTable(dir, name string) (Table, error) {
	t, err := ReadTable(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	return t, err
}

// Number returns the value of a cell, or NaN if it has none.
func Number(cell string) float64 {
	v, err := strconv.ParseFloat(cell, 64)
	if err != nil {
		return math.NaN()
	}
	return v
}

func unixSeconds(cell string) time.Time { return time.Unix(int64(Number(cell)), 0) }
