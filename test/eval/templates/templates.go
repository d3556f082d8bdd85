// Package templates scores log template mining through OTLP and the REST API.
//
// It reads logs/*/*.csv and *.csv.gz with the columns Content and EventTemplate. The files in
// logs/generated are averaged separately.
package templates

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

const header = `## Log templates

Each cell is Triflow / Drain without masks. GA and PA are the fractions of lines with the correct group
and template text. FGA and FTA are the corresponding F1 scores over templates.

| Data set | GA | FGA | PA | FTA | Normalized PA | Normalized FTA |
|---|--:|--:|--:|--:|--:|--:|
`

// Run returns a Markdown section for the labeled logs in dataDir, or "" if there are none.
func Run(ctx context.Context, dataDir, binary string) (markdown string, err error) {
	groups, err := readGroups(dataDir)
	if err != nil || len(groups) == 0 {
		return "", err
	}

	s, err := startServer(ctx, binary)
	if err != nil {
		return "", fmt.Errorf("start Triflow: %w", err)
	}
	defer func() { err = errors.Join(err, s.stop()) }()

	markdown = header
	for _, group := range []string{"real", "generated"} {
		var mean, baselineMean scores
		for i, d := range groups[group] {
			found, err := s.mine(ctx, fmt.Sprint(group, i), d.lines)
			if err != nil {
				return "", fmt.Errorf("mine %s: %w", d.name, err)
			}

			own, baseline := score(found, d.truth), score(plainDrain(d.lines), d.truth)
			markdown += row(d.name, own, baseline)
			for k := range own {
				mean[k] += own[k] / float64(len(groups[group]))
				baselineMean[k] += baseline[k] / float64(len(groups[group]))
			}
		}
		if len(groups[group]) > 0 {
			markdown += row("**Mean, "+group+"**", mean, baselineMean)
		}
	}
	return markdown, nil
}

func readGroups(dataDir string) (map[string][]dataset, error) {
	paths, err := filepath.Glob(filepath.Join(dataDir, "logs", "*", "*.csv*"))
	if err != nil {
		return nil, err
	}

	groups := map[string][]dataset{}
	for _, path := range paths {
		d, err := read(path)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}

		group := "real"
		if filepath.Base(filepath.Dir(path)) == "generated" {
			group = "generated"
		}
		if len(d.lines) > 0 {
			groups[group] = append(groups[group], d)
		}
	}
	return groups, nil
}

func row(name string, own, baseline scores) string {
	cells := []string{name}
	for k := range own {
		cells = append(cells, fmt.Sprintf("%.3f / %.3f", own[k], baseline[k]))
	}
	return "| " + strings.Join(cells, " | ") + " |\n"
}
