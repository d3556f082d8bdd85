// Package localization scores attribute localization on the directories anomaly/multidim_*. Each
// has a cases.json and one NAME.csv.gz per case, whose columns are the attributes and either
// real and predict, or min, value and cnt for the ratio value/cnt per minute.
package localization

import (
	"context"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/localize"
)

const header = `## Localization

A cause is correct only if its attributes match exactly; ties earn no credit. The baseline returns
the combination whose share of the change most exceeds its share of the traffic.

| Data set | Cases | Method | Precision | Recall | F1 | Mean time | Maximum time |
|---|--:|---|--:|--:|--:|--:|--:|
`

type method struct {
	name string
	find func(localize.Table) (localize.Result, error)
}

// Run returns a Markdown section, or "" if dataDir has no cases.
func Run(ctx context.Context, dataDir, _ string) (markdown string, err error) {
	indexes, err := filepath.Glob(filepath.Join(dataDir, "anomaly", "multidim_*", "cases.json"))
	if len(indexes) == 0 {
		return "", err
	}

	markdown = header
	for _, index := range indexes {
		cases, err := readCases(index)
		if err != nil {
			return "", err
		}

		for _, m := range []method{{"Triflow", localize.Find}, {"Excess share", excessShare}} {
			cells, err := m.score(cases)
			if err != nil {
				return "", fmt.Errorf("%s: %w", index, err)
			}

			markdown += fmt.Sprintf("| %s | %d | %s | %s |\n", filepath.Base(filepath.Dir(index)), len(cases), m.name, cells)
		}
	}
	return markdown, ctx.Err()
}

func (m method) score(cases []labeledCase) (cells string, err error) {
	var correct, reported, labeled, meanMs, maxMs float64
	for _, c := range cases {
		start := time.Now()
		r, err := m.find(c.table)
		if err != nil {
			return "", err
		}

		ms := time.Since(start).Seconds() * 1000
		meanMs, maxMs = meanMs+ms/float64(len(cases)), max(maxMs, ms)
		reported, labeled = reported+float64(len(r.Causes)), labeled+float64(len(c.Causes))

		for _, want := range c.Causes {
			if slices.ContainsFunc(r.Causes, func(got localize.Cause) bool { return maps.Equal(got.Attributes, want) }) {
				correct++
			}
		}
	}
	return fmt.Sprintf("%.3f | %.3f | %.3f | %.0f ms | %.0f ms", correct/max(1, reported), correct/max(1, labeled), 2*correct/max(1, reported+labeled), meanMs, maxMs), nil
}

func excessShare(t localize.Table) (r localize.Result, _ error) {
	excess := func(l localize.Leaf) (change, traffic float64) {
		if t.Ratio {
			return l.Actual - l.Expected/max(l.ExpectedDenominator, 1e-9)*l.ActualDenominator, l.ActualDenominator
		}
		return l.Actual - l.Expected, l.Expected
	}
	var totalChange, totalTraffic float64
	for _, l := range t.Leaves {
		change, traffic := excess(l)
		totalChange, totalTraffic = totalChange+change, totalTraffic+traffic
	}

	best := math.Inf(-1)
	for subset := 1; subset < 1<<len(t.Attributes); subset++ {
		scores, combinations := map[string]float64{}, map[string]map[string]string{}
		for _, l := range t.Leaves {
			key, attributes := "", map[string]string{}
			for i, name := range t.Attributes {
				if subset>>i&1 == 1 {
					key, attributes[name] = key+l.Values[i]+"\x00", l.Values[i]
				}
			}

			change, traffic := excess(l)
			scores[key] += change/totalChange - traffic/totalTraffic
			combinations[key] = attributes
		}

		for _, key := range slices.Sorted(maps.Keys(scores)) {
			if scores[key] > best {
				best, r.Causes = scores[key], []localize.Cause{{Attributes: combinations[key]}}
			}
		}
	}
	return r, nil
}
