// Command replay runs the reports, recordings and scenarios of this repository on a virtual clock, and
// prints what has changed against the golden file. It must run in the directory of the module test.
// See docs/testing.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/triflow/triflow/test/eval/rca"
	"github.com/triflow/triflow/test/eval/reports"
	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/node"
	"github.com/triflow/triflow/test/simulation"
)

const updateHint = `run "make replay UPDATE=1", and commit the golden file`

type command struct {
	runner     replay.Runner
	goldenPath string
	selection  regexp.Regexp
	updates    bool
	// requiresCurrent makes it an error if the golden file has other checks, or other results of tests.
	requiresCurrent bool

	out, progress io.Writer
}

func main() {
	c := command{goldenPath: "replay/testdata/results.golden", requiresCurrent: os.Getenv("CI") != "", out: os.Stdout, progress: os.Stderr}

	flag.StringVar(&c.runner.Binary, "binary", "../.bin/triflow-virtualclock", "triflow binary that was built with the tag virtualclock")
	flag.TextVar(&c.selection, "cases", regexp.MustCompile(""), "regular expression for the names of the cases to run")
	flag.BoolVar(&c.updates, "update", false, "write the results to "+c.goldenPath)
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)

	cases, err := allCases()
	if err == nil {
		err = c.run(ctx, cases)
	}

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func allCases() ([]replay.Case, error) {
	reportCases, err := reports.Cases("eval/reports/testdata")
	if err != nil {
		return nil, err
	}

	scenarioCases, err := simulation.Cases("simulation/testdata")
	if err != nil {
		return nil, err
	}
	return slices.Concat(rca.Cases(), scenarioCases, node.Cases("node"), reportCases), nil
}

func (c *command) run(ctx context.Context, cases []replay.Case) error {
	text, err := os.ReadFile(c.goldenPath)
	if err != nil {
		return err
	}

	golden, err := replay.ParseResults(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", c.goldenPath, err)
	}

	results, err := c.replaySelected(ctx, cases)
	if err != nil {
		return err
	}

	// The cases that did not run keep their results.
	updated := maps.Clone(results)

	for name, checks := range golden {
		if !c.selection.MatchString(name) {
			updated[name] = checks
		}
	}

	var brokenTests, changedResults, changedScores int

	changes := replay.Compare(golden, updated)
	for i, change := range changes {
		if i == 0 || change.Case != changes[i-1].Case {
			fmt.Fprintln(c.out, change.Case)
		}

		fmt.Fprint(c.out, change)

		if change.BreaksTest() {
			brokenTests++
		}
		if change.AffectsResult() {
			changedResults++
		}
		if change.MovesScore() {
			changedScores++
		}
	}

	fmt.Fprintf(c.out, "\n%s\nResults that differ from test/%s: %d\n", results.Summary(), c.goldenPath, changedResults)

	switch {
	case brokenTests > 0:
		return fmt.Errorf("tests that fail and are not known defects: %d", brokenTests)
	case c.updates:
		return os.WriteFile(c.goldenPath, []byte(updated.String()), 0o644)
	case changedResults > changedScores && c.requiresCurrent:
		return errors.New("the golden file is out of date: " + updateHint)
	case changedResults > 0:
		fmt.Fprintf(c.out, "To accept them, %s.\n", updateHint)
	}
	return nil
}

func (c *command) replaySelected(ctx context.Context, all []replay.Case) (replay.Results, error) {
	var cases []replay.Case

	for _, candidate := range all {
		if c.selection.MatchString(candidate.Name) {
			cases = append(cases, candidate)
		}
	}
	if len(cases) == 0 {
		return nil, fmt.Errorf("no case matches %q; the names are in test/%s", &c.selection, c.goldenPath)
	}

	var finished atomic.Int64

	checks := make([][]replay.Check, len(cases))

	err := replay.Each(ctx, len(cases), func(ctx context.Context, i int) (err error) {
		start := time.Now()
		if checks[i], err = cases[i].Run(ctx, c.runner); err != nil {
			return fmt.Errorf("%s: %w", cases[i].Name, err)
		}

		fmt.Fprintf(c.progress, "%d/%d %s (%.1fs)\n", finished.Add(1), len(cases), cases[i].Name, time.Since(start).Seconds())
		return nil
	})
	if err != nil {
		return nil, err
	}

	results := replay.Results{}

	for i := range cases {
		if err := results.Add(cases[i].Name, checks[i]); err != nil {
			return nil, err
		}
	}
	return results, nil
}
