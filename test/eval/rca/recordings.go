package rca

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/triflow/triflow/test/eval/rca/client"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
)

// The directories of the recordings, relative to the module test.
const (
	examplesDir     = "../examples/incidents"
	testbedDir      = "eval/rca/testdata"
	applicationsDir = "eval/data/rca"
)

func testbedSet() dataset.Set { return dataset.Recordings("testbed", examplesDir, testbedDir) }

// Cases returns the labeled recordings of this repository. The recordings of the testbed are sent to a
// server, and the others are passed to "triflow diagnose".
func Cases() []replay.Case {
	var cases []replay.Case

	for _, set := range dataset.Find(applicationsDir) {
		for _, c := range set.Cases {
			cases = append(cases, replay.Case{Name: set.Name + "/" + c.Name, Run: recording{c, set.Name}.diagnoseFiles})
		}
	}

	testbed := testbedSet()
	for _, c := range testbed.Cases {
		cases = append(cases, replay.Case{Name: testbed.Name + "/" + c.Name, Run: recording{c, testbed.Name}.sendToServer})
	}
	return append(cases, equivalenceCases()...)
}

type recording struct {
	dataset.Case
	set string
}

func (r recording) diagnoseFiles(ctx context.Context, runner replay.Runner) ([]replay.Check, error) {
	data, err := r.Load()
	if err != nil {
		return nil, err
	}

	output, err := decodeOutput(runner.Diagnose(ctx, filepath.Join(applicationsDir, r.set, r.Name)))
	if err != nil {
		return nil, err
	}
	return checkIncidents(data.Truth, output.Incidents), nil
}

func (r recording) sendToServer(ctx context.Context, runner replay.Runner) (checks []replay.Check, err error) {
	data, err := r.Load()
	if err != nil {
		return nil, err
	}

	err = runner.Serve(ctx, func(server *replay.Server) error {
		incidents, err := client.Analyze(server, data.Requests)
		if err != nil {
			return err
		}

		checks = checkIncidents(data.Truth, incidents)

		return nil
	})
	return checks, err
}

// checkIncidents compares incidents and their pages with the labels.
func checkIncidents(truth grade.Truth, incidents []grade.Incident) []replay.Check {
	if len(truth.Faults) == 0 {
		return []replay.Check{checkCount("no incident", len(incidents), 0)}
	}

	final := truth.Match(incidents)
	pages := truth.MatchPages(incidents)

	checks := []replay.Check{
		checkCount("one incident per onset", len(incidents), truth.Onsets()),
		checkCount("no repeated or false page", len(pages.Repeated)+len(pages.False), 0),
		checkCount("no resolution during a fault", len(pages.FalseAllClears), 0),
		checkCount("no wrong cause is confirmed", final.WronglyConfirmed, 0),
	}

	for i, fault := range truth.Faults {
		first := pages.First[i]
		outcome := final.Outcomes[i]

		var paged []grade.Cause
		if first.Page != nil {
			paged = append(paged, first.Page.Cause)
		}

		checks = append(checks,
			replay.Check{Kind: replay.Test, Name: fault.Name + " has an incident", Passed: outcome.Incident >= 0},
			replay.Check{Kind: replay.Test, Name: fault.Name + " pages in time", Passed: first.Page != nil},
			replay.Check{Kind: replay.Score, Name: fault.Name + ": entity of the first page", Passed: first.Right(), Got: firstCause(paged)},
			replay.Check{Kind: replay.Score, Name: fault.Name + ": final entity and fault type", Passed: outcome.Exact(), Got: firstCause(outcome.Causes)})
	}
	return checks
}

func checkCount(name string, got, want int) replay.Check {
	return replay.Check{Kind: replay.Test, Name: name, Passed: got == want, Got: fmt.Sprint(got)}
}

func firstCause(causes []grade.Cause) string {
	if len(causes) == 0 {
		return "none"
	}
	return causes[0].Service + " " + causes[0].Kind
}

// diagnoseOutput is the output of "triflow diagnose", without the chronic incidents.
type diagnoseOutput struct {
	Incidents []grade.Incident
	Diagnosis grade.Incident
}

// decodeOutput takes the results of replay.Runner.Diagnose.
func decodeOutput(text []byte, err error) (output diagnoseOutput, _ error) {
	if err == nil {
		err = json.Unmarshal(text, &output)
	}

	output.Incidents = slices.DeleteFunc(output.Incidents, func(i grade.Incident) bool { return i.Chronic })
	return output, err
}
