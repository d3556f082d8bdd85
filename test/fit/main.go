// Command fit fits the weights of the ranking to the table of features, and scores each application with weights from the
// other applications. With -pages, it first computes that table from the labelled recordings. It must run in the directory of
// the module test. See docs/testing.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/test/harness/replay"
)

const (
	tablePath   = "fit/testdata/features.jsonl"
	weightsPath = "../pkg/cause/weights.json"
)

type command struct {
	runner            replay.Runner
	pagesDir, dataDir string
}

func main() {
	var c command

	flag.StringVar(&c.runner.Binary, "binary", "../.bin/triflow-virtualclock", "triflow binary that was built with the tag virtualclock")
	flag.StringVar(&c.pagesDir, "pages", "", "directory for the bundles of the pages; only the recordings that it lacks are replayed")
	flag.StringVar(&c.dataDir, "data", "", "directory with further recordings in rca/")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := c.run(ctx)

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "fit:", err)
		os.Exit(1)
	}
}

func (c *command) run(ctx context.Context) error {
	if c.pagesDir != "" {
		if err := c.writeTable(ctx); err != nil {
			return err
		}
	}

	pages, err := readTable(tablePath)
	if err != nil {
		return err
	}

	weights, err := fit(pages, cause.Features())
	if err != nil {
		return err
	}

	if err := writeWeights(weightsPath, weights); err != nil {
		return err
	}

	return report(ctx, os.Stdout, pages, weights)
}

func (c *command) writeTable(ctx context.Context) error {
	recordings := append(findRecordings(c.dataDir), findScenarios()...)
	pages := make([][]page, len(recordings))

	err := replay.Each(ctx, len(recordings), func(ctx context.Context, i int) (err error) {
		r := recordings[i]

		if r.application == simulatedApplication {
			pages[i], err = r.simulatedPages(ctx, c.runner, c.pagesDir)
		} else if err = r.replayOnce(ctx, c.runner, c.pagesDir); err == nil {
			pages[i], err = r.firstPages(c.pagesDir)
		}

		if err != nil {
			return fmt.Errorf("%s: %w", r.dir(""), err)
		}

		return nil
	})
	if err != nil {
		return err
	}

	return writeTable(tablePath, pages)
}
