package grade

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func fault(service string, start int64) Fault {
	return Fault{Service: service, Kind: "cpu", Start: time.Unix(start, 0), End: time.Unix(start+60, 0)}
}

func incident(service string, start int64) Incident {
	return Incident{
		ID: service, StartTime: time.Unix(start, 0), EndTime: time.Unix(start+60, 0),
		Causes: []Cause{{Service: service, Kind: "cpu", Confidence: 0.9}},
	}
}

func TestMatchChoosesByTimeOnly(t *testing.T) {
	truth := Truth{Faults: []Fault{fault("a", 100), fault("a", 900)}, Ungraded: []Fault{fault("", 300)}}
	r := truth.Match([]Incident{incident("a", 120), incident("b", 105), incident("c", 310), incident("a", 500)})
	require.Equal(t, "b", r.Outcomes[0].Causes[0].Service)
	require.Empty(t, r.Outcomes[1].Causes)
	require.Equal(t, []Incident{incident("a", 120)}, r.Duplicate)
	require.Equal(t, []Incident{incident("a", 500)}, r.False)
}

func TestSimultaneousFaultsNeedOneIncidentEach(t *testing.T) {
	truth := Truth{Faults: []Fault{fault("a", 100), fault("b", 100)}}
	incidents := []Incident{incident("b", 101), incident("a", 105)}
	for n := range 3 {
		var totals Totals
		totals.Add(truth.Match(incidents[:n]).Outcomes...)
		require.Equal(t, n, totals.Exact)
	}
}

func TestTotals(t *testing.T) {
	f := fault("a", 0)
	var totals Totals
	totals.Add(Outcome{Fault: f}, Outcome{Fault: f, Causes: []Cause{{"a", "", "memory", 0.8}}},
		Outcome{Fault: f, Causes: []Cause{{"b", "", "cpu", 0.9}, {"b", "", "memory", 0}, {"c", "", "cpu", 0}, {"a", "", "cpu", 0}}})
	require.EqualExportedValues(t, Totals{Faults: 3, Missed: 1, First: 1, TopThree: 2, Confident: 1}, totals)
	require.InDelta(t, (0.04+0.81)/2, totals.Brier(), 1e-12)
}
