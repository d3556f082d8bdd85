package rca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/triflow/triflow/test/eval/rca/client"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
)

// This file checks that other forms of the same telemetry give the same answers.

func equivalenceCases() []replay.Case {
	return []replay.Case{
		equivalenceCase("testbed/10-reordered", examplesDir+"/10", (*reference).checkReordered),
		equivalenceCase("testbed/pair-reordered", testbedDir+"/pair", (*reference).checkReordered),
		equivalenceCase("testbed/10-files", examplesDir+"/10", (*reference).checkFiles),
		equivalenceCase("testbed/07-bundle", examplesDir+"/07", (*reference).checkBundle),
	}
}

// reference is a recording that a server has analyzed.
type reference struct {
	*dataset.Data
	dir       string
	runner    replay.Runner
	server    *replay.Server
	incidents []grade.Incident
}

func equivalenceCase(name, dir string, check func(*reference, context.Context) ([]replay.Check, error)) replay.Case {
	run := func(ctx context.Context, runner replay.Runner) (checks []replay.Check, err error) {
		r := &reference{dir: dir, runner: runner}
		if r.Data, err = dataset.LoadRecording(dir); err != nil {
			return nil, err
		}

		err = runner.Serve(ctx, func(server *replay.Server) (err error) {
			r.server = server
			if r.incidents, err = client.Analyze(server, r.Requests); err != nil {
				return err
			}
			if len(r.incidents) == 0 {
				checks = []replay.Check{{Kind: replay.Test, Name: "the server has an incident to compare"}}
				return nil
			}

			checks, err = check(r, ctx)
			return err
		})
		return checks, err
	}
	return replay.Case{Name: name, Run: run}
}

func (r *reference) checkReordered(ctx context.Context) (checks []replay.Check, err error) {
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(r.Requests), reflect.Swapper(r.Requests))

	err = r.runner.Serve(ctx, func(server *replay.Server) error {
		incidents, err := client.Analyze(server, r.Requests)
		checks = []replay.Check{r.compare(incidents)}
		return err
	})
	return checks, err
}

func (r *reference) checkFiles(ctx context.Context) ([]replay.Check, error) {
	output, err := decodeOutput(r.runner.Diagnose(ctx, r.dir))
	return []replay.Check{r.compare(output.Incidents)}, err
}

func (r *reference) checkBundle(ctx context.Context) ([]replay.Check, error) {
	bundle, err := client.Bundle(r.server, r.incidents[0].ID)
	if err != nil {
		return nil, err
	}

	fault := r.Truth.Faults[0]
	whole, wholeErr := decodeOutput(r.runner.DiagnoseData(ctx, bundle))
	unrelated, unrelatedErr := decodeOutput(r.runner.DiagnoseData(ctx, bundle, "--service", "unrelated"))
	inRange, inRangeErr := decodeOutput(r.runner.DiagnoseData(ctx, bundle, "--start", fault.Start.Format(time.RFC3339)))
	outcome := grade.Outcome{Fault: fault, Causes: inRange.Diagnosis.Causes}

	return []replay.Check{
		r.compare(whole.Incidents),
		checkCount("no incident of an unrelated service", len(unrelated.Incidents), 0),
		{Kind: replay.Test, Name: "the time range of the fault has a cause", Passed: len(outcome.Causes) > 0},
		{Kind: replay.Score, Name: "entity and fault type in that range", Passed: outcome.Exact(), Got: firstCause(outcome.Causes)},
	}, errors.Join(wholeErr, unrelatedErr, inRangeErr)
}

// compare ignores the order of incidents. The API sorts them by ID, which holds the first estimate of
// their start and therefore depends on how the data arrived.
func (r *reference) compare(incidents []grade.Incident) replay.Check {
	const confidenceTolerance = 0.01

	got := sortedAnswers(incidents)
	want := sortedAnswers(r.incidents)
	isSame := slices.EqualFunc(got, want, func(a, b answer) bool {
		return a.timesAndCause == b.timesAndCause && math.Abs(a.confidence-b.confidence) <= confidenceTolerance
	})

	return replay.Check{Kind: replay.Test, Name: "the same incidents as on a server", Passed: isSame, Got: fmt.Sprint(got, " instead of ", want)}
}

type answer struct {
	timesAndCause string
	confidence    float64
}

func sortedAnswers(incidents []grade.Incident) (answers []answer) {
	for _, i := range incidents {
		a := answer{timesAndCause: fmt.Sprint(i.StartTime, " to ", i.EndTime, ": ", firstCause(i.Causes))}
		if len(i.Causes) > 0 {
			a.confidence = i.Causes[0].Confidence
		}

		answers = append(answers, a)
	}

	slices.SortFunc(answers, func(a, b answer) int { return cmp.Compare(a.timesAndCause, b.timesAndCause) })
	return answers
}
