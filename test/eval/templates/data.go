package templates

import (
	"compress/gzip"
	"encoding/csv"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// dataset holds log lines and the true template of each.
type dataset struct {
	name         string
	lines, truth []string
}

// read loads a CSV file, which may be compressed. The result has no lines if the file lacks the
// column Content or EventTemplate.
func read(path string) (dataset, error) {
	var d dataset
	d.name, _, _ = strings.Cut(filepath.Base(path), ".")
	f, err := os.Open(path)
	if err != nil {
		return d, err
	}
	defer f.Close()
	var in io.Reader = f
	if filepath.Ext(path) == ".gz" {
		if in, err = gzip.NewReader(f); err != nil {
			return d, err
		}
	}

	rows, err := csv.NewReader(in).ReadAll()
	if err != nil || len(rows) == 0 {
		return d, err
	}

	content, template := slices.Index(rows[0], "Content"), slices.Index(rows[0], "EventTemplate")
	for _, row := range rows[1:] {
		if content >= 0 && template >= 0 && row[template] != "" {
			d.lines, d.truth = append(d.lines, row[content]), append(d.truth, row[template])
		}
	}
	return d, nil
}
