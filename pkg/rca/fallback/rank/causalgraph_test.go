package rank

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCausesIncludeEveryNodeOfCycle(t *testing.T) {
	g := newCausalGraph([]causalEdge{
		{Cause: "retries", Effect: "load", Strength: 1},
		{Cause: "load", Effect: "retries", Strength: 1},
		{Cause: "load", Effect: "latency", Strength: 0.5},
	})
	var paths [][]string
	for _, c := range g.Causes("latency") {
		paths = append(paths, c.Path)
	}
	require.Equal(t, [][]string{{"latency"}, {"load", "latency"}, {"retries", "load", "latency"}}, paths)
}

func TestCausesMatchTransitiveClosure(t *testing.T) {
	const n = 6
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var edges []causalEdge
		var closure [n][n]float64
		for range random.IntN(14) {
			a, b, strength := random.IntN(n), random.IntN(n), float64(random.IntN(5))/4
			edges = append(edges, causalEdge{Cause: strconv.Itoa(a), Effect: strconv.Itoa(b), Strength: strength})
			closure[a][b] = max(closure[a][b], strength)
		}

		for k := range n {
			closure[k][k] = 1
			for i := range n * n {
				closure[i/n][i%n] = max(closure[i/n][i%n], closure[i/n][k]*closure[k][i%n])
			}
		}

		causes, found := newCausalGraph(edges).Causes("0"), map[string]graphCause{}
		for _, c := range causes {
			found[c.Name] = c
		}

		for i := range n {
			require.InDelta(t, closure[i][0], found[strconv.Itoa(i)].Strength, 1e-9, "%v", edges)
		}
		random.Shuffle(len(edges), func(i, j int) { edges[i], edges[j] = edges[j], edges[i] })
		require.Equal(t, causes, newCausalGraph(edges).Causes("0"))
	}
}
