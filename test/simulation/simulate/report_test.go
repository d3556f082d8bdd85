package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/simulation/judge"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// The reference values are from Newcombe (1998), "Two-sided confidence intervals for the single proportion", table II.
func TestWilsonInterval(t *testing.T) {
	for _, c := range []struct {
		k, n      int
		low, high float64
	}{{81, 263, 0.2553, 0.3662}, {15, 148, 0.0624, 0.1605}, {0, 20, 0, 0.1611}, {1, 29, 0.0061, 0.1718}} {
		low, high := wilson(c.k, c.n)

		assert.InDelta(t, c.low, low, 5e-5)
		assert.InDelta(t, c.high, high, 5e-5)
	}
}

func TestReportCountsEachFaultInItsRows(t *testing.T) {
	s, err := scenario.Parse("system web -> mysql\ndialect web=java\nset collector loss=2%\nat 1m mysql is down")
	require.NoError(t, err)

	var systems []system

	for _, outcome := range []judge.Outcome{judge.Right, judge.Right, judge.Right, judge.Missed} {
		f := judge.Fault{Harm: model.Harm{Change: &s.Changes[0]}, Outcome: outcome}
		systems = append(systems, system{fault: "database is down", scenario: s, grade: judge.Grade{Faults: []judge.Fault{f}}})
	}

	var out strings.Builder
	require.NoError(t, writeReport(&out, 1, systems))

	assert.Contains(t, out.String(), "SIMULATED")

	for _, row := range []string{"database is down", "java", "loss=2%", "all"} {
		assert.Regexp(t, `(?m)^`+row+` +4 +75 \(30-95\) +0 \(0-49\) +0 \(0-49\) +25 \(5-70\)$`, out.String())
	}
}
