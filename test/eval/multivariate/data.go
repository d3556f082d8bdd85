package multivariate

import (
	"compress/gzip"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// machine holds the files of one entity.
type machine struct {
	train, test [][]float64
	labels      []bool // of test
	segments    []segment
}

// segment lists the zero-based metrics that are anomalous in a range of test rows.
type segment struct {
	from, to int
	metrics  []int
}

func readMachine(prefix string) (m machine, err error) {
	if m.train, err = readRows(prefix + "_train.csv.gz"); err != nil {
		return m, err
	}
	if m.test, err = readRows(prefix + testSuffix); err != nil {
		return m, err
	}

	n := len(m.train[0])
	if len(m.test[0]) != n+1 {
		return m, fmt.Errorf("test file must have %d metrics and a label", n)
	}

	for i, row := range m.test {
		m.test[i], m.labels = row[:n], append(m.labels, row[n] != 0)
	}

	m.segments, err = readSegments(prefix + "_interpretation.txt")
	return m, err
}

func readRows(path string) ([][]float64, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	text, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}

	records, err := csv.NewReader(text).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(records) < 2 {
		return nil, errors.New("file has no rows")
	}

	rows := make([][]float64, len(records)-1)
	for i, record := range records[1:] {
		rows[i] = make([]float64, len(record))
		for j, field := range record {
			if rows[i][j], err = strconv.ParseFloat(field, 64); err != nil {
				return nil, fmt.Errorf("line %d: %w", i+2, err)
			}
		}
	}
	return rows, nil
}

// readSegments parses lines of the form from-to:metric,metric. The file is optional.
func readSegments(path string) (segments []segment, err error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for line := range strings.FieldsSeq(string(text)) {
		var s segment
		var list string
		if _, err := fmt.Sscanf(line, "%d-%d:%s", &s.from, &s.to, &list); err != nil {
			return nil, fmt.Errorf("segment %q: %w", line, err)
		}

		for field := range strings.SplitSeq(strings.Trim(list, ","), ",") {
			metric, err := strconv.Atoi(field)
			if err != nil {
				return nil, fmt.Errorf("segment %q: %w", line, err)
			}

			s.metrics = append(s.metrics, metric-1)
		}

		segments = append(segments, s)
	}
	return segments, nil
}
