package perturb

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	start  = evidence.Time(1_700_000_040_000) // a whole minute
	points = 120
)

// example returns ten minutes in which api calls a database.
func example() *evidence.Snapshot {
	const api, db = "api,namespace=shop", "postgresql@orders:5432"
	r := evidence.Range{Start: start, End: start.Add(points * 5 * time.Second)}
	s := &evidence.Snapshot{
		Range: r, Complete: r.End,
		Entities:  []evidence.Entity{{ID: api, Instances: []evidence.Instance{{ID: "api-1", Host: "node", Seen: r}}}, {ID: db}, {ID: "web"}},
		Edges:     []evidence.Edge{{Caller: api, Callee: db}},
		Templates: []evidence.Template{{Entity: api, Text: "API on api-1 lost orders:5432 rapidly"}, {Entity: api, Text: "done"}},
		Changes:   []evidence.Change{{Time: start + 1, Entity: api, Instance: "api-1"}},
		Edits:     []evidence.Edit{{Entity: api, Edit: kube.Edit{Fields: []kube.FieldChange{{Path: "data.DB", After: "orders:5432"}}}}},
		Problems:  []evidence.Problem{{Entity: api, Range: r}},
		Series: []evidence.Series{
			{Entity: api, Source: evidence.Metrics, Name: "http.server.request.duration", Unit: "s", Counts: []float64{}},
			{Entity: api, Source: evidence.Metrics, Name: "api_latency"},
			{Entity: api, Source: evidence.Spans, Signal: evidence.Errors, Counts: []float64{}},
		},
	}

	for i := range 10 {
		s.Series = append(s.Series, evidence.Series{Entity: "web", Source: evidence.Logs, Signal: evidence.LogRecords, Name: fmt.Sprint(i)})
	}

	for i := range points {
		t := start.Add(time.Duration(i+1) * 5 * time.Second)
		for j := range s.Series {
			series := &s.Series[j]
			series.Times = append(series.Times, t)
			series.Values = append(series.Values, 0.5)
			if series.Counts != nil {
				series.Counts = append(series.Counts, 100)
			}
		}

		s.Traces = append(s.Traces, evidence.Trace{
			ID: fmt.Sprint(i), Start: t, Spans: []evidence.Span{{Parent: -1, Entity: api, Peer: db}},
		})
	}
	return s
}

func TestPerturbationsArePure(t *testing.T) {
	for _, p := range All() {
		t.Run(p.Name, func(t *testing.T) {
			in := example()
			out := p.Apply(in)
			require.NoError(t, out.Validate())
			require.Equal(t, example(), in)
			require.NotEqual(t, in, out)
			require.Equal(t, out, p.Apply(in))
		})
	}
}

func TestRenameIsConsistentAndReversible(t *testing.T) {
	s := rename(example())
	var originals []string
	for _, e := range s.Entities {
		originals = append(originals, originalID(e.ID))
	}
	require.Equal(t, []string{"web", "postgresql@orders:5432", "api,namespace=shop"}, originals)
	require.Equal(t, evidence.Edge{Caller: s.Entities[2].ID, Callee: "postgresql@" + newName("orders") + ":5432"}, s.Edges[0])
	require.Equal(t, fmt.Sprintf("%s on %s lost %s:5432 rapidly", newName("api"), newName("api-1"), newName("orders")), s.Templates[0].Text)
	require.Equal(t, newName("api")+"_latency", s.Series[len(s.Series)-2].Name)
	require.Equal(t, "node", originalID(s.Entities[2].Instances[0].Host))
	require.Equal(t, s.Entities[2].ID, s.Edits[0].Entity)
	require.Equal(t, newName("orders")+":5432", s.Edits[0].Fields[0].After)
	require.Equal(t, s.Entities[2].ID, s.Problems[0].Entity)
}

func TestChangeUnitsScalesOnlyMetrics(t *testing.T) {
	s := changeUnits(example())
	require.Equal(t, "ms", s.Series[0].Unit)
	require.Equal(t, []float64{500, 500, 0.5}, []float64{s.Series[0].Values[0], s.Series[1].Values[0], s.Series[2].Values[0]})
}

func TestDownsampleKeepsCounts(t *testing.T) {
	s := downsampleMetrics(example())
	require.Len(t, s.Series[0].Times, 11)
	require.InDelta(t, 100*points, floats.Sum(s.Series[0].Counts), 0)
	require.Len(t, s.Series[2].Times, points)
}

func TestSamplingKeepsErrorRatio(t *testing.T) {
	errors := sampleTraces(example()).Series[2]
	require.InEpsilon(t, 10*points, floats.Sum(errors.Counts), 0.1)
	require.InDelta(t, 0.5, stat.Mean(errors.Values, errors.Counts), 0.05)
}
