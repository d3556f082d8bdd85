package main

import (
	"context"
	"fmt"
	"os"

	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/bench/internal/system"
)

// runStorage runs the insert, search or cluster benchmark. They need chserver, so they run only on request.
func runStorage(ctx context.Context, o options, env report.Environment) (err error) {
	s := system.Storage{Triflow: o.binary, Chserver: o.chserver, Collector: o.collector, Dir: o.data, Spans: o.stored, Progress: os.Stderr}
	var section report.Section
	switch o.only {
	case "insert":
		section, err = s.MeasureInsert(ctx, env, o.rounds)
	case "search":
		section, err = s.MeasureSearch(ctx, env, o.rows)
	default:
		section, err = system.MeasureCluster(ctx, env, o.binary, o.data, o.load.Duration)
	}
	if err != nil {
		return err
	}
	if fmt.Print(report.Merge("", section)); o.out == "" {
		return nil
	}
	return report.Write(o.out, []report.Section{section})
}
