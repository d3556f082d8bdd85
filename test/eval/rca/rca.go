// Package rca scores incident detection and root cause analysis on the cases of package dataset.
package rca

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback/rank"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/fit"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/eval/rca/replay"
)

const (
	// concurrentCases is high because a case mostly waits for sampling and analysis timers.
	concurrentCases = 16
	setTimeout      = 30 * time.Minute
	// maxSnapshot is the longest case that is also analyzed in one piece.
	maxSnapshot = 72 * time.Hour
)

// Methods that are told the time of the fault. The ablation adds one per result.Feature.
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
	// evidence has no Snapshot in a variant.
	evidence fit.Case
	// told holds the outcomes of the methods that are told the time.
	told map[string][]grade.Outcome
}

// Run returns the report for the recordings in this repository and, unless dataDir is empty, the
// cases in dataDir/rca. With enough data sets, it also returns the weights of the ranking that fit
// them, and otherwise nil.
func Run(ctx context.Context, dataDir, binary string) (markdown string, fitted rank.Weights, err error) {
	var found []dataset.Set
	var edges string
	if dataDir != "" {
		found = dataset.Find(filepath.Join(dataDir, "rca"))
		edges, err = grangerReport(filepath.Join(dataDir, "rca", "synthetic-var"))
		if err != nil {
			return "", nil, err
		}
	}

	// The paths of the recordings are relative to the module test.
	found = append(found, dataset.Recordings("testbed", "../examples/incidents", "eval/rca/testdata"))

	var sets []setResult
	for _, set := range found {
		fmt.Fprintf(os.Stderr, "  %s: %d cases\n", set.Name, len(set.Cases))
		results, err := runSet(ctx, binary, set)
		if err != nil {
			return "", nil, fmt.Errorf("%s: %w", set.Name, err)
		}

		sets = append(sets, setResult{set, results})
	}

	validation, fitted, err := validate(sets)
	if err != nil {
		return "", nil, err
	}
	return "## Root cause analysis\n" + validation + report(sets) + edges, fitted, nil
}

func runSet(ctx context.Context, binary string, set dataset.Set) ([]caseResult, error) {
	ctx, cancel := context.WithTimeout(ctx, setTimeout)
	defer cancel()

	server, err := replay.Start(ctx, binary)
	if err != nil {
		return nil, err
	}

	results := make([]caseResult, len(set.Cases))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentCases)

	for i, c := range set.Cases {
		group.Go(func() error {
			tenant := replay.Tenant{Server: server, ID: fmt.Sprint("case-", i)}
			truth, err := results[i].replay(ctx, tenant, c)
			if err == nil && !set.Variant && truth.End.Sub(truth.Start) <= maxSnapshot {
				results[i].evidence = fit.Case{Set: set.Name, Name: c.Name, Truth: truth}
				err = results[i].diagnose(ctx, tenant, truth)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", c.Name, err)
			}
			return nil
		})
	}
	return results, errors.Join(group.Wait(), server.Stop())
}

// replay grades the incidents that the telemetry alone opens, and their pages.
func (r *caseResult) replay(ctx context.Context, tenant replay.Tenant, c dataset.Case) (grade.Truth, error) {
	data, err := c.Load()
	if err != nil {
		return grade.Truth{}, err
	}
	if err := tenant.Send(ctx, data.Requests); err != nil {
		return grade.Truth{}, err
	}

	incidents, err := tenant.Incidents(ctx)
	r.Result, r.duration = data.Truth.Match(incidents), data.Truth.End.Sub(data.Truth.Start)
	r.pages = data.Truth.MatchPages(incidents)

	return data.Truth, err
}

// diagnose runs the methods that are told the time of each fault.
func (r *caseResult) diagnose(ctx context.Context, tenant replay.Tenant, truth grade.Truth) error {
	snapshot, err := tenant.Evidence(ctx, truth.Start, truth.End)
	if err != nil {
		return err
	}

	r.evidence.Snapshot = snapshot
	r.told = make(map[string][]grade.Outcome)
	for _, f := range truth.Faults {
		during := evidence.Range{Start: evidence.TimeOf(f.Start), End: evidence.TimeOf(f.End)}
		answers := ablate(fit.WithoutLedger(snapshot), during)
		answers[nSigma] = largestIncrease(snapshot, during, meanAndDeviation)
		answers[robust] = largestIncrease(snapshot, during, medianAndIQR)
		if answers[onDemand], err = tenant.Diagnose(ctx, f.Start, f.End); err != nil {
			return err
		}

		for method, causes := range answers {
			r.told[method] = append(r.told[method], grade.Outcome{Fault: f, Causes: causes})
		}
	}
	return nil
}

// ablate returns the causes by omitted feature, and those of allMethods.
func ablate(s *evidence.Snapshot, fault evidence.Range) map[string][]grade.Cause {
	d := rca.Diagnose(s, fault, "", rca.Model{})
	answers := map[string][]grade.Cause{allMethods: fit.Causes(d)}
	for _, feature := range features() {
		answers[string(feature)] = answers[allMethods]
		if slices.ContainsFunc(d.Candidates, func(c result.Candidate) bool { return c.Features[feature] != 0 }) {
			weights := rank.DefaultWeights()
			delete(weights, feature)
			answers[string(feature)] = fit.Causes(rca.Diagnose(s, fault, "", rca.Model{Weights: weights}))
		}
	}
	return answers
}

// features returns the sorted features without the calibration.
func features() []result.Feature {
	weights := rank.DefaultWeights()
	delete(weights, rank.Unlisted)
	delete(weights, rank.Scale)
	return slices.Sorted(maps.Keys(weights))
}
