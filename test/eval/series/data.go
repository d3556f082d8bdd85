package series

import (
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// labeled is a series with its ground truth.
type labeled struct {
	name   string
	times  []time.Time
	values []float64 // NaN in gaps
	labels []bool
	train  int // initial points that are not scored
}

// step returns the mean interval.
func (l labeled) step() time.Duration {
	return l.times[len(l.times)-1].Sub(l.times[0]) / time.Duration(len(l.times)-1)
}

// readNAB returns the series listed in dir/windows.json, or nil if that does not exist.
func readNAB(dir string) ([]labeled, error) {
	return readSet(dir, "windows.json", "", func(l *labeled, windows [][2]string) error {
		for _, w := range windows {
			start, startErr := parseTime(w[0])
			end, endErr := parseTime(w[1])
			if err := errors.Join(startErr, endErr); err != nil {
				return err
			}

			for i, t := range l.times {
				inWindow := !t.Before(start) && !t.After(end)
				if inWindow {
					l.labels[i] = true
				}
			}
		}
		return nil
	})
}

// readGenerated returns the series listed in dir/series.json, or nil if that does not exist.
func readGenerated(dir string) ([]labeled, error) {
	type entry struct {
		Train int `json:"train_points"`
	}
	return readSet(dir, "series.json", ".csv.gz", func(l *labeled, e entry) error {
		l.train = min(e.Train, len(l.values))
		return nil
	})
}

func readSet[T any](dir, index, suffix string, annotate func(*labeled, T) error) ([]labeled, error) {
	data, err := os.ReadFile(filepath.Join(dir, index))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var entries map[string]T
	if err := json.Unmarshal(data, &entries); err != nil {
		return nil, fmt.Errorf("parse %s: %w", index, err)
	}
	var set []labeled
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		l, err := readSeries(filepath.Join(dir, name+suffix))
		if err == nil {
			err = annotate(&l, entries[name])
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}

		set = append(set, l)
	}
	return set, nil
}

// readSeries reads the columns timestamp, value and, if present, label.
func readSeries(path string) (labeled, error) {
	l := labeled{name: filepath.Base(path)}
	rows, err := readCSV(path)
	if err != nil {
		return l, err
	}
	if len(rows) < 3 || len(rows[0]) < 2 {
		return l, errors.New("a series must have at least 2 columns and 2 points")
	}

	for i, row := range rows[1:] {
		t, err := parseTime(row[0])
		value := math.NaN()
		if err == nil && row[1] != "" {
			value, err = strconv.ParseFloat(row[1], 64)
		}
		if err != nil {
			return l, fmt.Errorf("line %d: %w", i+2, err)
		}

		l.times, l.values = append(l.times, t), append(l.values, value)
		l.labels = append(l.labels, len(row) > 2 && row[2] == "1")
	}
	return l, nil
}

func readCSV(path string) ([][]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var r io.Reader = f
	if strings.HasSuffix(path, ".gz") {
		if r, err = gzip.NewReader(f); err != nil {
			return nil, err
		}
	}
	return csv.NewReader(r).ReadAll()
}

func parseTime(s string) (time.Time, error) {
	if strings.Contains(s, "T") {
		return time.Parse(time.RFC3339, s)
	}
	return time.Parse(time.DateTime, s)
}
