package rca

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/detect"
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
		"delay":   {"stock latency": 200, "api latency": 600, "web latency": 900},
		"starved": {"stock cpu": 95},
		"leak":    {"stock mem": 400},
	} {
		t.Run(name, func(t *testing.T) {
			incidents := Analyze(gaugeSystem(added, 300), Model{})
			require.Len(t, incidents, 1)
			require.Equal(t, "stock", incidents[0].Diagnosis.Causes[0].Entity)
		})
	}
}

func TestResourceChangeWithoutHarmIsNoIncident(t *testing.T) {
	require.Empty(t, Analyze(gaugeSystem(map[string]float64{"stock cpu": 10, "api mem": 120}, 300), Model{}))
}

// edit applies change to the values of all series with the given name.
func edit(s *evidence.Snapshot, name string, change func(values []float64)) *evidence.Snapshot {
	for _, g := range s.Series {
		if g.Name == name {
			change(g.Values)
		}
	}
	return s
}

// addStep adds a gauge that rises from zero to level after five minutes.
func addStep(s *evidence.Snapshot, entity, name string, level float64) *evidence.Snapshot {
	times := s.Series[0].Times
	values := slices.Repeat([]float64{level}, len(times))
	clear(values[:len(values)/2])
	s.Series = append(s.Series, evidence.Series{Entity: entity, Source: evidence.Metrics, Name: name, Times: times, Values: values})
	return s
}

func TestAveragedSpikeIsNoIncident(t *testing.T) {
	overOneMinute := func(values []float64) {
		for i := range slices.Backward(values) {
			values[i] = stat.Mean(values[max(0, i-11):i+1], nil)
		}
	}
	slow := map[string]float64{"api latency": 3000}
	require.Empty(t, Analyze(edit(gaugeSystem(slow, 5), "latency", overOneMinute), Model{}))
	require.Len(t, Analyze(edit(gaugeSystem(slow, 120), "latency", overOneMinute), Model{}), 1)
}

func TestErrorGaugeIsRelativeToTraffic(t *testing.T) {
	require.Empty(t, Analyze(addStep(gaugeSystem(nil, 0), "api", "errors", 0.05), Model{}))
	require.Len(t, Analyze(addStep(gaugeSystem(nil, 0), "api", "errors", 2.5), Model{}), 1)
}

func TestFailuresAmongFewCountedRequestsAreNoIncident(t *testing.T) {
	// The last 100 s have 20 points. As a count, each stands for one request, and as a rate for five.
	for traffic, want := range map[string]int{"requests": 0, "rps": 1} {
		s := gaugeSystem(nil, 0)

		for i := range s.Series {
			switch g := &s.Series[i]; {
			case g.Name == "rps":
				g.Name = traffic
				g.Values = slices.Repeat([]float64{1}, len(g.Times))
			case g.Name == "availability" && g.Entity == "api":
				clear(g.Values[len(g.Values)-20:])
			}
		}

		require.Len(t, Analyze(s, Model{}), want, traffic)
	}
}

func TestBackgroundDiskActivityIsNoCause(t *testing.T) {
	s := gaugeSystem(map[string]float64{"api latency": 600, "web latency": 900}, 300)
	incidents := Analyze(addStep(s, "stock", "diskio", 4096), Model{})
	require.Len(t, incidents, 1)
	require.Equal(t, "api", incidents[0].Diagnosis.Causes[0].Entity)
}

// routes returns one hour of request metrics, with a checkpoint from the same hour of two earlier days. The functions
// give the requests per minute and the latency of each route of each service.
func routes(t *testing.T, of map[[2]string]func(today bool, minute int) (requests, latency float64)) *evidence.Snapshot {
	const start, day = evidence.Time(1_700_000_000_000), 24 * time.Hour
	random := rand.New(rand.NewPCG(1, 2))
	keys := slices.SortedFunc(maps.Keys(of), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	generate := func(lag time.Duration) (r evidence.Range, all []evidence.Series) {
		r = evidence.Range{Start: start.Add(-lag), End: start.Add(time.Hour - lag)}
		for _, key := range keys {
			g := evidence.Series{
				Entity: key[0], Source: evidence.Metrics, Name: "http.server.request.duration", Unit: "s",
				Attributes: map[string]string{"http.route": key[1]},
			}
			for minute := 1; minute <= 60; minute++ {
				requests, latency := of[key](lag == 0, minute)
				g.Times = append(g.Times, r.Start.Add(time.Duration(minute)*time.Minute))
				g.Values = append(g.Values, latency*(1+0.03*random.NormFloat64()))
				g.Counts = append(g.Counts, requests)
			}

			all = append(all, g)
		}
		return r, all
	}
	s := &evidence.Snapshot{Complete: start.Add(time.Hour)}
	s.Range, s.Series = generate(0)

	detection := detect.NewState()

	for _, lag := range []time.Duration{2 * day, day} {
		earlier := &evidence.Snapshot{}
		earlier.Range, earlier.Series = generate(lag)
		detection.Advance(earlier, earlier.Range.End, nil)
	}

	var err error

	s.Checkpoint, err = detection.Encode()
	require.NoError(t, err)

	return s
}

func TestChangedMixOfRoutesIsNoIncident(t *testing.T) {
	for slowdown, want := range map[float64]int{1: 0, 3: 1} {
		s := routes(t, map[[2]string]func(bool, int) (float64, float64){
			{"api", "/fast"}: func(today bool, minute int) (float64, float64) {
				if today && minute > 40 {
					return 10, 0.05 * slowdown
				}
				return 1000, 0.05
			},
			{"api", "/slow"}: func(today bool, minute int) (float64, float64) {
				if today && minute > 40 {
					return 100, 0.5 * slowdown
				}
				return 100, 0.5
			},
		})
		require.Len(t, Analyze(s, Model{}), want)
	}
}

func TestUsualJobIsNoCauseOfSimultaneousFault(t *testing.T) {
	s := routes(t, map[[2]string]func(bool, int) (float64, float64){
		{"job", "/"}: func(_ bool, minute int) (float64, float64) {
			if minute > 40 {
				return 600, 2
			}
			return 300, 0.1
		},
		{"pay", "/"}: func(today bool, minute int) (float64, float64) {
			if today && minute > 40 {
				return 300, 0.3
			}
			return 300, 0.1
		},
	})
	incidents := Analyze(s, Model{})
	require.Len(t, incidents, 1)
	require.Equal(t, "pay", incidents[0].Diagnosis.Causes[0].Entity)
}

func TestLargeMemoryGrowthExplainsCPUUsage(t *testing.T) {
	for growth, want := range map[float64]string{10: "cpu", 250: "memory"} {
		added := map[string]float64{"stock cpu": 95, "stock mem": growth, "stock latency": 50, "api latency": 150}
		cause := Analyze(gaugeSystem(added, 300), Model{})[0].Diagnosis.Causes[0]
		require.Equal(t, "stock/"+want, cause.Entity+"/"+string(cause.Kind))
	}
}

func TestNamesAreNoEvidence(t *testing.T) {
	confidence := func(name string) float64 {
		s := gaugeSystem(map[string]float64{"stock latency": 200, "api latency": 600, "web latency": 900}, 300)
		s.Entities[1].ID = name
		for i := range s.Series {
			s.Series[i].Entity = strings.Replace(s.Series[i].Entity, "stock", name, 1)
		}

		cause := Analyze(s, Model{})[0].Diagnosis.Causes[0]
		require.Equal(t, name, cause.Entity)
		return cause.Confidence
	}
	for _, name := range []string{"stock-db", "stock-gateway", "api/stock"} {
		require.InDelta(t, confidence("stock"), confidence(name), 1e-9)
	}
}
