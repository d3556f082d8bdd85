package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
)

func TestChartOfDerivedSeriesNamesItsQuantity(t *testing.T) {
	tests := []struct {
		metric evidence.Series
		units  map[string]string // by title
	}{
		{
			metric: evidence.Series{Name: "availability", Unit: "%"},
			units:  map[string]string{"web: error ratio from availability": "1"},
		},
		{
			metric: evidence.Series{Name: "process.cpu.time", Unit: "s", Rate: true},
			units:  map[string]string{"web: rate of process.cpu.time": "s/s"},
		},
		{
			metric: evidence.Series{Name: "process.memory.usage", Unit: "By"},
			units:  map[string]string{"web: process.memory.usage": "By"},
		},
	}
	for _, test := range tests {
		s := test.metric
		s.Entity = "web"
		s.Source = evidence.Metrics
		s.Times = []evidence.Time{10_000, 20_000}
		s.Values = []float64{90, 50}

		units := map[string]string{}
		for _, p := range gauge.All(&evidence.Snapshot{Series: []evidence.Series{s}}, func(string, fact.Symptom) bool { return true }) {
			units[chartTitle(&p.Series)] = chartUnit(&p.Series)
		}

		require.Equal(t, test.units, units)
	}
}
