package bayesnet_test

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

// state is an index, or "yes" for 0 and "no" for 1.
type state int

func (s *state) UnmarshalJSON(data []byte) error {
	if i := slices.Index([]string{`"yes"`, `"no"`}, string(data)); i >= 0 {
		*s = state(i)
		return nil
	}
	return json.Unmarshal(data, (*int)(s))
}

type row struct {
	Parents []state
	P       []float64
}

// reference is a network with posteriors that were computed independently.
type reference struct {
	Nodes []struct {
		Name    string
		Parents []string
		CPT     []row
	}
	Queries []struct {
		Evidence    map[string]state
		Probability float64            `json:"probability_of_evidence"`
		Yes         map[string]float64 `json:"posterior_yes"`
		Posteriors  map[string][]float64
	}
	network   bayesnet.Network
	variables map[string]bayesnet.Variable
}

func (r *reference) build(t *testing.T) {
	r.variables = map[string]bayesnet.Variable{}
	for _, node := range r.Nodes {
		var parents []bayesnet.Variable
		for _, p := range node.Parents {
			require.Contains(t, r.variables, p)
			parents = append(parents, r.variables[p])
		}
		slices.SortFunc(node.CPT, func(a, b row) int { return slices.Compare(a.Parents, b.Parents) })
		var table [][]float64
		for _, row := range node.CPT {
			table = append(table, row.P)
		}

		r.variables[node.Name] = add(t, &r.network, table, parents...)
	}
}

func (r *reference) evidence(observed map[string]state) bayesnet.Evidence {
	e := bayesnet.Evidence{}
	for name, s := range observed {
		v := r.variables[name]
		e[v] = make([]float64, len(r.Nodes[v].CPT[0].P))
		e[v][s] = 1
	}
	return e
}

func add(t *testing.T, n *bayesnet.Network, table [][]float64, parents ...bayesnet.Variable) bayesnet.Variable {
	v, err := n.Add(parents, table)
	require.NoError(t, err)
	return v
}

func references(t *testing.T) map[string]*reference {
	var file struct{ Networks map[string]*reference }
	var alarm reference
	for path, into := range map[string]any{"testdata/bayes-networks.json": &file, "testdata/alarm.json": &alarm} {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, into))
	}

	file.Networks["alarm"] = &alarm
	for _, r := range file.Networks {
		r.build(t)
		require.NotEmpty(t, r.Queries)
	}
	return file.Networks
}

func TestPosteriorsMatchReference(t *testing.T) {
	for name, r := range references(t) {
		for _, q := range r.Queries {
			e := r.evidence(q.Evidence)
			marginals, logEvidence, err := r.network.Marginals(e)
			require.NoError(t, err)
			require.InEpsilon(t, q.Probability, math.Exp(logEvidence), 1e-9, name)

			check := func(node string, want []float64) {
				got, err := r.network.Posterior(r.variables[node], e)
				require.NoError(t, err)
				require.InDeltaSlice(t, want, got, 1e-9, "elimination: %s %s", name, node)
				require.InDeltaSlice(t, want, marginals[r.variables[node]], 1e-9, "junction tree: %s %s", name, node)
			}
			for node, p := range q.Yes {
				check(node, []float64{p, 1 - p})
			}

			for node, p := range q.Posteriors {
				check(node, p)
			}
		}
	}
}

func TestImpossibleEvidenceIsAnError(t *testing.T) {
	r := references(t)["sprinkler"]
	e := r.evidence(map[string]state{"wet": 0, "sprinkler": 1, "rain": 1})
	_, err := r.network.Posterior(r.variables["cloudy"], e)
	require.ErrorIs(t, err, bayesnet.ErrImpossible)
	_, _, err = r.network.Marginals(e)
	require.ErrorIs(t, err, bayesnet.ErrImpossible)
}

func TestManyObservationsDoNotUnderflow(t *testing.T) {
	var n bayesnet.Network
	root, e := add(t, &n, [][]float64{{0.5, 0.5}}), bayesnet.Evidence{}
	for i := range 1001 { // all but one cancel out
		e[add(t, &n, [][]float64{{0.99, 0.01}, {0.01, 0.99}}, root)] = []float64{float64(i % 2), float64(1 - i%2)}
	}

	got, err := n.Posterior(root, e)
	require.NoError(t, err)
	require.InDeltaSlice(t, []float64{0.01, 0.99}, got, 1e-9)
}

func TestTreewidthIsBounded(t *testing.T) {
	var n bayesnet.Network
	var roots []bayesnet.Variable
	even := []float64{0.5, 0.5}
	for range 19 {
		v := add(t, &n, [][]float64{even})
		for _, other := range roots {
			add(t, &n, [][]float64{even, even, even, even}, v, other)
		}

		roots = append(roots, v)
	}

	_, _, err := n.Marginals(nil)
	require.ErrorIs(t, err, bayesnet.ErrTooComplex)
}

func TestMalformedInputIsRejected(t *testing.T) {
	var n bayesnet.Network
	v := add(t, &n, [][]float64{{0.5, 0.5}})
	for _, table := range [][][]float64{{{1, 0}}, {{1, 0}, {0.5, 0.6}}, {{1, 0}, {2, -1}}, {{1, 0}, {1}}, {{}, {}}} {
		_, err := n.Add([]bayesnet.Variable{v}, table)
		require.Error(t, err, "%v", table)
	}

	for _, e := range []bayesnet.Evidence{{v + 1: {1, 0}}, {v: {1}}, {v: {math.NaN(), 1}}, {v: {-1, 1}}} {
		_, err := n.Posterior(v, e)
		require.Error(t, err, "%v", e)
	}
}

func TestEstimateIsRuleOfSuccessionForUniformPrior(t *testing.T) {
	require.InDeltaSlice(t, []float64{0.8, 0.2}, bayesnet.Estimate([]float64{0.5, 0.5}, 2, []float64{7, 1}), 1e-12)
}
