package rca

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/stats/granger"
	"github.com/triflow/triflow/test/eval/rca/dataset"
)

const (
	grangerMaxLag = 5
	grangerFDR    = 0.05
)

type edgeCounts struct{ actual, found, right float64 }

// grangerReport scores edge discovery on simulated vector autoregressions. cases.csv lists
// directories named GROUP_N, with the number of fault-free samples in the column fault_from_t.
func grangerReport(dir string) (string, error) {
	cases, err := dataset.ReadTable(dir, "cases.csv")
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	lengthColumn := slices.Index(cases.Header, "fault_from_t")
	if lengthColumn < 0 {
		return "", fmt.Errorf("%s: cases.csv has no column fault_from_t", dir)
	}

	groups := make(map[string]edgeCounts)
	for _, c := range cases.Rows {
		group, _, _ := strings.Cut(c[0], "_")
		counts := groups[group]
		if err := counts.add(filepath.Join(dir, c[0]), int(dataset.Number(c[lengthColumn]))); err != nil {
			return "", fmt.Errorf("%s: %w", c[0], err)
		}

		groups[group] = counts
	}

	t := newTable("Granger causality", "Directed edges of simulated systems with n series. The suffix h marks hidden common drivers.",
		"Systems", "Edges", "Precision", "Recall", "F1")
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		c := groups[group]
		t.row(group, int(c.actual), c.right/c.found, c.right/c.actual, 2*c.right/(c.found+c.actual))
	}
	return t.String(), nil
}

// add compares the links in series.csv.gz (a time, then the series) with graph.csv (cause, effect).
func (c *edgeCounts) add(dir string, samples int) error {
	values, valuesErr := dataset.ReadTable(dir, "series.csv.gz")
	graph, graphErr := dataset.ReadTable(dir, "graph.csv")
	if err := errors.Join(valuesErr, graphErr); err != nil {
		return err
	}

	names := values.Header[1:]
	series := make([][]float64, len(names))
	for _, row := range values.Rows[:min(samples, len(values.Rows))] {
		for i, cell := range row[1:] {
			series[i] = append(series[i], dataset.Number(cell))
		}
	}

	actual := make(map[[2]string]bool)
	for _, row := range graph.Rows {
		actual[[2]string(row)] = true
	}

	links, err := granger.Discover(series, grangerMaxLag, grangerFDR)
	c.actual += float64(len(actual))
	c.found += float64(len(links))
	for _, l := range links {
		if actual[[2]string{names[l.Cause], names[l.Effect]}] {
			c.right++
		}
	}
	return err
}
