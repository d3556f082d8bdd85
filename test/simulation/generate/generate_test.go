package generate

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

func TestSeedsCoverAllSizesFaultsAndDialects(t *testing.T) {
	var sizes []int

	seen := map[string]bool{}

	for seed := range uint64(300) {
		s, err := Scenario(seed)
		require.NoError(t, err)

		services := 0

		for _, name := range s.Components() {
			seen[scenario.ProductOf(name)] = true

			if scenario.KindOf(name) == scenario.Service {
				services++
				seen[s.Dialect(name).Name] = true
			}
		}

		seen[Name(seed)] = true

		sizes = append(sizes, services)
	}

	assert.Equal(t, 1, slices.Min(sizes))
	assert.InDelta(t, 38, slices.Max(sizes), 2)

	for _, f := range faults() {
		assert.True(t, seen[f.name], f.name)
	}

	for _, d := range append(dialect.Services(), dialect.Proxies()...) {
		assert.Equal(t, !d.IsOptIn, seen[d.Name], d.Name)
	}

	for _, q := range dialect.Queues() {
		assert.Equal(t, !q.IsOptIn, seen[q.Name], q.Name)
	}
}

func TestPrintedScenarioIsTheSame(t *testing.T) {
	for seed := range uint64(30) {
		s, err := Scenario(seed)
		require.NoError(t, err)

		again, err := Scenario(seed)
		require.NoError(t, err)

		parsed, err := scenario.Parse(again.String())
		require.NoError(t, err)

		assert.Equal(t, s, parsed)
	}
}

func TestEachFaultCanDoSeriousHarm(t *testing.T) {
	isHarmful := map[string]bool{NoFault: true}

	for seed := uint64(0); len(isHarmful) <= len(faults()) && seed < 1000; seed++ {
		if isHarmful[Name(seed)] {
			continue
		}

		s, err := Scenario(seed)
		require.NoError(t, err)

		if model.Truth(s)[0].IsSerious() {
			isHarmful[Name(seed)] = true
		}
	}

	for _, f := range faults() {
		assert.True(t, isHarmful[f.name], f.name)
	}
}
