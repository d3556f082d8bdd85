// Package multivariate scores multivariate detection on the SMD and ASD data sets.
package multivariate

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/anomaly/multivariate"
)

const testSuffix = "_test.csv.gz"

const header = `## Multivariate detection

Triflow reads the training rows and then the test rows as one stream; the baselines are fitted to the
training rows. HitRate is the share of a segment's k labeled metrics among its k largest contributions.
An alert is false if its anomaly overlaps no labeled row.

| Set | Detector | VUS-PR | HitRate | Events found | False alerts per machine-day | Normal rows in alarm |
|---|---|---|---|---|---|---|
`

// output holds a detector's results for the test rows. open is nil if it has no threshold.
type output struct {
	scores        []float64
	contributions [][]float64
	open          []bool
}

type detector struct {
	name string
	run  func(machine) output
}

func detectors() []detector {
	var all []detector
	for _, method := range multivariate.Methods() {
		all = append(all, detector{"Triflow " + string(method), func(m machine) output { return stream(method, m.train, m.test) }})
	}

	all[0].name += " (default)"
	return append(all,
		detector{"Triflow default, test rows only", func(m machine) output { return stream("", nil, m.test) }},
		detector{"Squared z", squaredZ}, detector{"PCA residual", pcaResidual}, detector{"Random", randomScores})
}

func stream(method multivariate.Method, train, test [][]float64) (out output) {
	d := multivariate.New(len(test[0]), multivariate.Options{Method: method})
	for _, row := range train {
		d.Observe(row)
	}

	for _, row := range test {
		r := d.Observe(row)
		out.scores, out.open = append(out.scores, r.Score), append(out.open, r.Open)
		out.contributions = append(out.contributions, slices.Clone(r.Contributions))
	}
	return out
}

// Run returns a Markdown section, or "" if dataDir has neither data set. It calls the package behind
// `triflow tools detect` directly, because the command's CSV output has no contributions.
func Run(ctx context.Context, dataDir, _ string) (markdown string, err error) {
	smd, err := scoreSet(ctx, filepath.Join(dataDir, "anomaly", "smd"), 24*60)
	if err != nil {
		return "", err
	}

	asd, err := scoreSet(ctx, filepath.Join(dataDir, "anomaly", "asd"), 24*12)
	if err != nil || smd+asd == "" {
		return "", err
	}
	return header + smd + asd, nil
}

func scoreSet(ctx context.Context, dir string, rowsPerDay float64) (string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*"+testSuffix))
	if err != nil || len(files) == 0 {
		return "", err
	}

	all := detectors()
	sums := make([]totals, len(all))
	for _, file := range files {
		prefix := strings.TrimSuffix(file, testSuffix)
		m, err := readMachine(prefix)
		if err != nil {
			return "", fmt.Errorf("read %s: %w", prefix, err)
		}

		for i, d := range all {
			if err := ctx.Err(); err != nil {
				return "", err
			}
			sums[i].add(m, d.run(m))
		}
	}
	var table strings.Builder
	for i, d := range all {
		fmt.Fprintf(&table, "| %s (%d) | %s | %s |\n", strings.ToUpper(filepath.Base(dir)), len(files), d.name, sums[i].cells(rowsPerDay))
	}
	return table.String(), nil
}
