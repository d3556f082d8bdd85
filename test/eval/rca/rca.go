// Package rca scores incident detection and root cause analysis on the cases of package dataset.
package rca

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/eval/rca/client"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
)

// maxSnapshot is the longest case that is also analyzed in one piece.
const maxSnapshot = 72 * time.Hour

// Methods that are told the time of the fault. The ablation adds one for each of cause.Features.
const (
	onDemand   = "on demand"
	nSigma     = "n-sigma"
	robust     = "median/IQR"
	allMethods = "all methods"
)

type setResult struct {
	dataset.Set
	results []caseResult // one per case
}

type caseResult struct {
	grade.Result
	pages    grade.Pages
	duration time.Duration
	// told holds the outcomes of the methods that are told the time.
	told map[string][]grade.Outcome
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

// run grades the incidents that the telemetry alone opens, their pages, and the other methods.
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
	if set.Variant || r.duration > maxSnapshot {
		return nil
	}

	return r.diagnose(server, data.Truth)
}

// diagnose runs the methods that are told the time of each fault.
func (r *caseResult) diagnose(server *replay.Server, truth grade.Truth) error {
	snapshot, err := client.Evidence(server, truth.Start, truth.End)
	if err != nil {
		return err
	}

	r.told = make(map[string][]grade.Outcome)
	for _, f := range truth.Faults {
		during := evidence.Range{Start: evidence.TimeOf(f.Start), End: evidence.TimeOf(f.End)}

		answers, err := ablate(snapshot, during)
		if err != nil {
			return err
		}

		answers[nSigma] = largestIncrease(snapshot, during, meanAndDeviation)
		answers[robust] = largestIncrease(snapshot, during, medianAndIQR)
		if answers[onDemand], err = client.Diagnose(server, f.Start, f.End); err != nil {
			return err
		}

		for method, causes := range answers {
			r.told[method] = append(r.told[method], grade.Outcome{Fault: f, Causes: causes})
		}
	}
	return nil
}

// ablate returns the causes by omitted feature, and the causes of allMethods. It repeats the ranking of the facts that the
// server has compared for the incident that overlaps the fault most.
func ablate(s *evidence.Snapshot, fault evidence.Range) (map[string][]grade.Cause, error) {
	var parameters struct{ Facts []*rca.Comparison }
	if err := json.Unmarshal(s.Parameters, &parameters); err != nil {
		return nil, fmt.Errorf("parameters of the bundle: %w", err)
	}

	source := func(q rca.Query) (nearest *rca.Comparison) {
		distance := func(c *rca.Comparison) time.Duration { return c.Query.Period.Start.Sub(q.Period.Start).Abs() }

		for _, c := range parameters.Facts {
			if c.Query.Period.Overlaps(q.Period) && (nearest == nil || distance(c) < distance(nearest)) {
				nearest = c
			}
		}
		return nearest
	}

	facts := rca.Diagnose(s, fault, "", rca.Model{Facts: source}).Facts
	answers := map[string][]grade.Cause{}

	for _, omitted := range append(cause.Features(), allMethods) {
		answers[omitted] = nil

		for _, c := range cause.Rank(facts, cause.Model{Disabled: omitted}) {
			answers[omitted] = append(answers[omitted], grade.Cause{
				Service: entity.ServiceName(c.Entity), Kind: string(cmp.Or(c.Trigger, c.Mechanism).Kind), Confidence: c.Probability,
			})
		}
	}

	return answers, nil
}
