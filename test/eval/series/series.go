// Package series scores univariate detection on the files in anomaly/nab, which windows.json lists,
// and in anomaly/generated_series, which series.json lists.
package series

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/test/eval/score"
)

const nabHeader = `
### NAB (%d files)

| Detector | Standard | Low FP | Windows found |
|---|--:|--:|--:|
`

const generatedHeader = `
### Generated series (%d files)

An event is found if an alert is raised during it. All other alerts are false. Training points are not scored.

| Detector | VUS-PR | Events found | False alerts per series-day | Normal points in alarm |
|---|--:|--:|--:|--:|
`

// Run returns a Markdown section, or "" if dataDir has neither data set. It calls the package behind
// `triflow tools detect` with the same options.
func Run(ctx context.Context, dataDir, _ string) (markdown string, err error) {
	var tables strings.Builder
	for _, set := range []struct {
		dir, header string
		read        func(dir string) ([]labeled, error)
		cells       func(detector, []labeled) string
	}{
		{"nab", nabHeader, readNAB, nabCells},
		{"generated_series", generatedHeader, readGenerated, generatedCells},
	} {
		files, err := set.read(filepath.Join(dataDir, "anomaly", set.dir))
		if err != nil {
			return "", err
		}
		if len(files) == 0 {
			continue
		}
		fmt.Fprintf(&tables, set.header, len(files))

		for _, d := range detectors() {
			if err := ctx.Err(); err != nil {
				return "", err
			}
			fmt.Fprintf(&tables, "| %s | %s |\n", d.name, set.cells(d, files))
		}
	}
	if tables.Len() == 0 {
		return "", nil
	}
	return "## Univariate detection\n" + tables.String(), nil
}

func nabCells(d detector, files []labeled) string {
	var n score.NAB
	for _, l := range files {
		n.Add(d.run(l).alerts, score.Windows(l.labels))
	}
	return fmt.Sprintf("%.1f | %.1f | %d of %d", n.Score(score.Standard), n.Score(score.LowFP), n.Found, n.Windows)
}

func generatedCells(d detector, files []labeled) string {
	var e score.Events
	var volume, anomalous float64
	for _, l := range files {
		out, labels := d.run(l), l.labels[l.train:]
		e.Add(out.alerts[l.train:], out.open[l.train:], labels, l.step())
		if slices.Contains(labels, true) {
			volume += score.VUSPR(out.scores[l.train:], labels)
			anomalous++
		}
	}
	return fmt.Sprintf("%.3f | %d of %d | %.2f | %.2f %%", volume/anomalous, e.Found, e.Total,
		float64(e.FalseAlerts)/e.Days, 100*float64(e.InAlarm)/float64(e.Normal))
}
