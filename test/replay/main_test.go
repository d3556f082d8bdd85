package main

import (
	"cmp"
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/replay"
)

func TestResultsAreComparedWithTheGoldenFile(t *testing.T) {
	const (
		right      = "shop/lock\n  ok   test: one page\n  ok   score: cause: postgres\n"
		wrongCause = "shop/lock\n  ok   test: one page\n  FAIL score: cause: postgres => orders\n"
		otherCause = "shop/lock\n  ok   test: one page\n  FAIL score: cause: postgres => web\n"
		lostPage   = "shop/lock\n  FAIL test: one page => none\n  ok   score: cause: postgres\n"
		otherCase  = "shop/rollout\n  ok   test: no page\n"
	)

	for _, tc := range []struct {
		name            string
		golden, results string
		selection       string
		updates, inCI   bool
		wantOutput      string
		wantErr         string
		wantGolden      string // by default, the file is unchanged
	}{
		{name: "no change", golden: wrongCause, results: wrongCause, inCI: true, wantOutput: "1 of 1 |       0 of 1"},
		{
			name: "a lost cause is printed", golden: right, results: wrongCause,
			wantOutput: "shop/lock\n- ok   score: cause: postgres\n+ FAIL score: cause: postgres => orders\n",
		},
		{name: "a lost cause can be accepted", golden: right, results: wrongCause, updates: true, wantGolden: wrongCause},
		{name: "a lost cause does not fail CI", golden: right, results: wrongCause, inCI: true, wantOutput: "=> orders"},
		{name: "CI requires that a fixed test is recorded", golden: lostPage, results: right, inCI: true, wantErr: "out of date"},
		{name: "another wrong cause is only printed", golden: wrongCause, results: otherCause, inCI: true, wantOutput: "=> web"},
		{name: "a lost page fails", golden: right, results: lostPage, wantErr: "not known defects: 1"},
		{name: "a lost page cannot be accepted", golden: right, results: lostPage, updates: true, wantErr: "not known defects: 1"},
		{name: "a test of a new case must pass", results: lostPage, updates: true, wantErr: "not known defects: 1"},
		{name: "a known defect may remain", golden: lostPage, results: lostPage, inCI: true},
		{name: "a removed case is a change", golden: right + otherCase, results: right, inCI: true, wantErr: "out of date"},
		{
			name: "an update keeps the cases that did not run", golden: right + otherCase, results: wrongCause,
			selection: "lock", updates: true, wantGolden: wrongCause + otherCase,
		},
		{name: "an empty selection", golden: right, results: right, selection: "none", wantErr: `no case matches "none"`},
		{name: "an invalid file", golden: right + "  passed test: x\n", results: right, wantErr: "line 4"},
		{name: "an ambiguous name", results: right + "  FAIL test: one page\n", wantErr: "two checks"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out strings.Builder

			c := command{
				goldenPath: filepath.Join(t.TempDir(), "results.golden"), selection: *regexp.MustCompile(tc.selection),
				updates: tc.updates, requiresCurrent: tc.inCI, out: &out, progress: io.Discard,
			}
			require.NoError(t, os.WriteFile(c.goldenPath, []byte(tc.golden), 0o600))

			err := c.run(t.Context(), casesWithResults(t, tc.results))
			if tc.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.wantErr)
			}

			golden, err := os.ReadFile(c.goldenPath)
			require.NoError(t, err)
			assert.Equal(t, cmp.Or(tc.wantGolden, tc.golden), string(golden))
			assert.Contains(t, out.String(), tc.wantOutput)
		})
	}
}

func casesWithResults(t *testing.T, text string) (cases []replay.Case) {
	results, err := replay.ParseResults(text)
	require.NoError(t, err)

	for name, checks := range results {
		cases = append(cases, replay.Case{Name: name, Run: func(context.Context, replay.Runner) ([]replay.Check, error) { return checks, nil }})
	}
	return cases
}

func TestGoldenFileListsEveryCase(t *testing.T) {
	text, err := os.ReadFile("testdata/results.golden")
	require.NoError(t, err)

	golden, err := replay.ParseResults(string(text))
	require.NoError(t, err)

	t.Chdir("..")

	cases, err := allCases()
	require.NoError(t, err)

	var names []string
	for _, c := range cases {
		names = append(names, c.Name)
	}

	assert.Equal(t, slices.Sorted(maps.Keys(golden)), slices.Sorted(slices.Values(names)), updateHint)
}
