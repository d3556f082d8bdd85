package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/simulation/judge"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// simulatedApplication stands for all scenarios of the simulator. They have the coincidences that the recordings lack, such as a
// harmless deploy during an outage.
const simulatedApplication = "simulator"

// faultsFile lists the simulatedPage values of a scenario, beside its bundles.
const faultsFile = "faults.json"

// simulatedPage is the first page for a change of a scenario.
type simulatedPage struct {
	Change scenario.Change
	Bundle string
}

// findScenarios omits the scenarios that imitate recordings, because those recordings are scored.
func findScenarios() (all []recording) {
	paths, _ := filepath.Glob("simulation/testdata/*/*.txt") // the pattern is valid

	for _, path := range paths {
		if group := filepath.Base(filepath.Dir(path)); group != "recorded" {
			name := group + "-" + strings.TrimSuffix(filepath.Base(path), ".txt")
			all = append(all, recording{application: simulatedApplication, name: name, path: path})
		}
	}

	return all
}

// simulatedPages returns the rows of a scenario, which it runs unless an earlier call has.
func (r recording) simulatedPages(ctx context.Context, runner replay.Runner, pagesDir string) (pages []page, err error) {
	s, err := scenario.ReadFile(r.path)
	if err != nil {
		return nil, err
	}

	dir := r.dir(pagesDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}

	var firstPages []simulatedPage

	if err := writeOnce(filepath.Join(dir, faultsFile), func() ([]byte, error) { return simulate(ctx, runner, s, dir) }); err != nil {
		return nil, err
	}
	if err := readJSON(filepath.Join(dir, faultsFile), &firstPages); err != nil {
		return nil, err
	}

	for _, first := range firstPages {
		b, err := readBundle(filepath.Join(dir, first.Bundle))
		if err != nil {
			return nil, err
		}

		pages = append(pages, r.newPage(r.name, b, func(id string) bool { return judge.IsCause(s, &first.Change, id) }))
	}

	return pages, nil
}

// simulate writes the bundles of a scenario to dir, and returns the contents of faultsFile.
func simulate(ctx context.Context, runner replay.Runner, s *scenario.Scenario, dir string) ([]byte, error) {
	fmt.Fprintln(os.Stderr, "simulating", filepath.Base(dir))

	result, err := judge.Run(ctx, runner, s, "--diagnosis-pages-dir", dir)
	if err != nil {
		return nil, err
	}

	var pages []simulatedPage

	for _, f := range result.Grade().Faults {
		if f.Page.IsPage && judge.HasEntity(f.Change) {
			pages = append(pages, simulatedPage{Change: *f.Change, Bundle: bundleName(s.Start().Add(f.Page.At), f.Page.IncidentID)})
		}
	}

	return json.Marshal(pages)
}
