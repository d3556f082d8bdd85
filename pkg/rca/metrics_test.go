package rca

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// gaugeSystem returns ten minutes of gauges without units or a call graph, in which web calls api and
// api calls stock. After five minutes, the gauges in added increase for the given number of seconds.
func gaugeSystem(added map[string]float64, seconds int) *evidence.Snapshot {
	const start = evidence.Time(1_700_000_000_000)
	s := &evidence.Snapshot{Range: evidence.Range{Start: start, End: start + 600_000}, Complete: start + 600_000}
	random := rand.New(rand.NewPCG(1, 2))
	usual := map[string][]float64{"api": {50, 40, 100, 5, 80}, "stock": {5, 120, 100, 5, 80}, "web": {200, 50, 100, 5, 80}}
	for _, id := range []string{"api", "stock", "web"} {
		s.Entities = append(s.Entities, evidence.Entity{ID: id, Kind: evidence.Service})
		for i, name := range []string{"latency", "rps", "availability", "cpu", "mem"} {
			g := evidence.Series{Entity: id, Source: evidence.Metrics, Name: name}
			for second := 5; second <= 600; second += 5 {
				v := usual[id][i]
				if name != "availability" {
					v *= 1 + 0.03*random.NormFloat64()
				}
				if second > 300 && second <= 300+seconds {
					v += added[id+" "+name]
				}
				g.Times, g.Values = append(g.Times, start+evidence.Time(1000*second)), append(g.Values, v)
			}
			s.Series = append(s.Series, g)
		}
	}
	return s
}

func TestGaugesLocateCauseAmongLargerSymptoms(t *testing.T) {
	for name, added := range map[string]map[string]float64{
		"delay":  {"stock latency": 200, "api latency": 600, "web latency": 900},
		"errors": {"stock availability": -5, "api availability": -7, "web availability": -6},
		"CPU":    {"stock cpu": 20, "api latency": 3000, "web latency": 3000},
		"memory": {"stock mem": 200},
	} {
		t.Run(name, func(t *testing.T) {
			incidents := Analyze(gaugeSystem(added, 300), Model{})
			require.Len(t, incidents, 1)
			require.Equal(t, "stock", incidents[0].Diagnosis.Causes[0].Entity)
		})
	}
}

func TestAveragedSpikeIsNoIncident(t *testing.T) {
	slow := map[string]float64{"api latency": 200}
	require.Empty(t, Analyze(gaugeSystem(slow, 60), Model{}))
	require.Len(t, Analyze(gaugeSystem(slow, 120), Model{}), 1)
}
