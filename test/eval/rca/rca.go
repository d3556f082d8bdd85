// Package rca scores incident detection and root cause analysis on the cases of package dataset.
package rca

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/test/eval/rca/client"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
)

// maxDiagnosed is the longest case that is also diagnosed on demand.
const maxDiagnosed = 72 * time.Hour

type setResult struct {
	dataset.Set
	results []caseResult // one per case
}

type caseResult struct {
	grade.Result
	pages    grade.Pages
	duration time.Duration
	// onDemand holds the outcomes of a diagnosis of the time of each fault.
	onDemand []grade.Outcome
}

// Run returns the report for the recordings of the testbed and, unless dataDir is empty, the
// cases in dataDir/rca.
func Run(ctx context.Context, dataDir string, runner replay.Runner) (markdown string, err error) {
	var found []dataset.Set
	var edges string
	if dataDir != "" {
		found = dataset.Find(filepath.Join(dataDir, "rca"))
		edges, err = grangerReport(filepath.Join(dataDir, "rca", "synthetic-var"))
		if err != nil {
			return "", err
		}
	}

	found = append(found, testbedSet())

	var sets []setResult
	for _, set := range found {
		fmt.Fprintf(os.Stderr, "  %s: %d cases\n", set.Name, len(set.Cases))
		results, err := runSet(ctx, runner, set)
		if err != nil {
			return "", fmt.Errorf("%s: %w", set.Name, err)
		}

		sets = append(sets, setResult{set, results})
	}

	return "## Root cause analysis\n" + report(sets) + edges, nil
}

func runSet(ctx context.Context, runner replay.Runner, set dataset.Set) ([]caseResult, error) {
	results := make([]caseResult, len(set.Cases))

	err := replay.Each(ctx, len(set.Cases), func(ctx context.Context, i int) error {
		c := set.Cases[i]
		if err := runner.Serve(ctx, func(server *replay.Server) error { return results[i].run(server, set, c) }); err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		return nil
	})
	return results, err
}

// run grades the incidents that the telemetry alone opens, their pages, and the diagnoses on demand.
func (r *caseResult) run(server *replay.Server, set dataset.Set, c dataset.Case) error {
	data, err := c.Load()
	if err != nil {
		return err
	}

	incidents, err := client.Analyze(server, data.Requests)
	if err != nil {
		return err
	}

	r.Result = data.Truth.Match(incidents)
	r.pages = data.Truth.MatchPages(incidents)
	r.duration = data.Truth.End.Sub(data.Truth.Start)
	if set.Variant || r.duration > maxDiagnosed {
		return nil
	}

	for _, o := range r.Outcomes {
		causes, err := client.Diagnose(server, o.Fault.Start, o.Fault.End)
		if err != nil {
			return err
		}

		r.onDemand = append(r.onDemand, grade.Outcome{Fault: o.Fault, Causes: causes})
	}

	return nil
}
