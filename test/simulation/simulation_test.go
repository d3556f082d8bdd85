package simulation_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/simulation/generate"
	"github.com/triflow/triflow/test/simulation/judge"
	"github.com/triflow/triflow/test/simulation/scenario"
)

var update = flag.Bool("update", false, "rewrite testdata/seeds.golden")

// fixedSeeds is the number of generated systems that the integration suite runs.
const fixedSeeds = 16

// readScenarios returns those in testdata with their paths.
func readScenarios(t *testing.T) (scenarios []*scenario.Scenario, paths []string) {
	paths, err := filepath.Glob("testdata/*/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		s, err := scenario.ReadFile(path)
		require.NoError(t, err)

		scenarios = append(scenarios, s)
	}
	return scenarios, paths
}

func TestScenariosHaveExpectations(t *testing.T) {
	scenarios, paths := readScenarios(t)

	for i, s := range scenarios {
		assert.NotEmpty(t, s.Expectations, paths[i])
	}
}

// A simulator that shared code or tables with diagnosis would share its mistakes.
func TestSimulatorImportsNothingFromTriflow(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "./...").Output()
	require.NoError(t, err)

	for path := range strings.FieldsSeq(string(out)) {
		if local, ok := strings.CutPrefix(path, "github.com/triflow/triflow/"); ok {
			assert.True(t, strings.HasPrefix(local, "test/simulation"), path)
		}
	}
}

func TestIntegrationScenarios(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), "../..", binary))

	scenarios, paths := readScenarios(t)

	for seed := range uint64(fixedSeeds) {
		s, err := generate.Scenario(seed + 1)
		require.NoError(t, err)

		scenarios = append(scenarios, s)
	}

	// prefixOf has the index of a run that ends during the fault of each scenario in testdata/hangs.
	prefixOf := map[string]int{}

	for i, path := range paths {
		if filepath.Base(filepath.Dir(path)) == "hangs" {
			prefix := *scenarios[i]
			prefix.Duration = prefix.Changes[0].At + prefix.Changes[0].For - time.Second

			prefixOf[path] = len(scenarios)
			scenarios = append(scenarios, &prefix)
		}
	}

	// Subtests cannot run as many at once as this does.
	results, err := judge.RunAll(t.Context(), binary, scenarios)
	require.NoError(t, err)

	for i, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			assert.Empty(t, results[i].Violations(), "%s\n%s%s", path, scenarios[i], results[i])

			if prefix, ok := prefixOf[path]; ok {
				assert.Equal(t, pagesOf(results[prefix]), pagesOf(results[i]), "later telemetry has changed the pages")
			}
		})
	}

	t.Run("seeds", func(t *testing.T) { checkSeeds(t, results[len(paths):][:fixedSeeds]) })
}

func pagesOf(r *judge.Result) (pages []judge.Message) {
	for _, m := range r.Messages {
		if m.IsPage {
			pages = append(pages, m)
		}
	}
	return pages
}

// checkSeeds compares the defects of generated systems with the known ones.
func checkSeeds(t *testing.T, results []*judge.Result) {
	const path = "testdata/seeds.golden"

	var got strings.Builder

	for _, r := range results {
		defect := r.Grade().Defect()
		if defect == "" {
			defect = "ok"
		}

		fmt.Fprintf(&got, "seed %d (%s): %s\n", r.Scenario.Seed, generate.Name(r.Scenario.Seed), defect)
	}

	if *update {
		require.NoError(t, os.WriteFile(path, []byte(got.String()), 0o644))
	}

	want, err := os.ReadFile(path)
	require.NoError(t, err)

	assert.Equal(t, string(want), got.String(), `"make simulate SEED=n" shows one system. If it has improved, run this test with -update.`)
}
