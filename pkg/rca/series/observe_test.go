package series

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Test series have one point per second, and the fault covers their second half.
const testPoints, faultStart = 600, 300

func at(second int) evidence.Time { return evidence.Time(1_700_000_000+second) * 1000 }

func testWindow() symptom.Window {
	return symptom.Window{
		Baseline: []evidence.Range{{End: at(faultStart - 1)}},
		Fault:    evidence.Range{Start: at(faultStart - 1), End: at(testPoints - 1)},
	}
}

type shape func(second int) float64

func constant(v float64) shape { return func(int) float64 { return v } }

// noisy returns log-normal values that change every hold seconds.
func noisy(median, sigma float64, hold int) shape {
	return func(i int) float64 {
		return median * math.Exp(sigma*rand.New(rand.NewPCG(uint64(i/hold), 1)).NormFloat64())
	}
}

func (f shape) plus(delta float64, from, to int) shape {
	return func(i int) float64 {
		if i >= from && i < to {
			return f(i) + delta
		}
		return f(i)
	}
}

func (f shape) step(delta float64) shape { return f.plus(delta, faultStart, testPoints) }

func gauge(name string, f shape) evidence.Series {
	s := evidence.Series{Entity: "api", Source: evidence.Metrics, Name: name}
	for i := range testPoints {
		s.Times, s.Values = append(s.Times, at(i)), append(s.Values, f(i))
	}
	return s
}

func ofInstance(s evidence.Series, instance string, from, to int) evidence.Series {
	s.Instance, s.Times, s.Values = instance, s.Times[from:to], s.Values[from:to]
	return s
}

func observe(t *testing.T, kind symptom.Kind, all ...evidence.Series) symptom.Observation {
	t.Helper()

	s := &evidence.Snapshot{Series: all}
	for _, o := range Observe(s, Prepare(s), testWindow()) {
		if o.Kind == kind && o.Entity == "api" {
			return o
		}
	}
	t.Fatalf("no observation of %s", kind)
	return symptom.Observation{}
}

func checkPresent(t *testing.T, o symptom.Observation, want bool) {
	t.Helper()
	if want && o.Strength < 0.8 || !want && o.Strength > 0.2 {
		t.Errorf("strength = %.2f, want present = %t: %s", o.Strength, want, o.Statement)
	}
}

func TestLevelShifts(t *testing.T) {
	usual := noisy(10, 0.1, 1)
	for name, test := range map[string]struct {
		shape shape
		want  bool
	}{
		"step":                   {usual.step(10), true},
		"mild step in noise":     {noisy(10, 0.25, 1).step(7), true},
		"late boundary":          {usual.plus(20, faultStart-60, testPoints), true},
		"earlier fault":          {usual.plus(500, 100, 200).step(10), true},
		"long earlier fault":     {noisy(10, 0.15, 1).plus(25, 50, 185).step(25), true},
		"fault ends early":       {usual.plus(20, faultStart, faultStart+100), true},
		"step without spread":    {constant(10).step(10), true},
		"noise":                  {usual, false},
		"held noise":             {noisy(10, 0.5, 30), false},
		"improvement":            {usual.step(-5), false},
		"spike":                  {usual.plus(1000, 400, 415), false},
		"tiny step":              {constant(10).step(0.1), false},
		"next quantized value":   {shape(func(i int) float64 { return float64(1 + (i+4)/5%10/9) }).step(1), false},
		"drift":                  {func(i int) float64 { return usual(i) + float64(i)/75 }, false},
		"shift before the fault": {usual.plus(8, 190, testPoints), false},
	} {
		t.Run(name, func(t *testing.T) {
			o := observe(t, symptom.Latency, gauge("latency", test.shape))
			checkPresent(t, o, test.want)
			scaled := observe(t, symptom.Latency, gauge("latency", func(i int) float64 { return 1e6 * test.shape(i) }))
			if math.Abs(scaled.Score-o.Score) > 1e-6 {
				t.Errorf("score = %v in one unit and %v in another", o.Score, scaled.Score)
			}
		})
	}
}

func TestBaselineFromAnotherPeriod(t *testing.T) {
	s := gauge("latency", constant(10).plus(7, faultStart-10, testPoints))
	for i := range faultStart - 10 {
		s.Times[i] -= at(86400) - at(0)
	}
	checkPresent(t, observe(t, symptom.Latency, s), false)
}

func TestStatementAndOnset(t *testing.T) {
	o := observe(t, symptom.Latency, gauge("latency_p90_ms", constant(20).plus(1480, 350, testPoints)))
	if want := "P90 latency of api (latency_p90_ms) rose from 20 ms to 1.5 s."; o.Statement != want || o.Onset != at(350) {
		t.Errorf("got %q at %d, want %q at %d", o.Statement, o.Onset, want, at(350))
	}
}

func TestLoadExplainsCPU(t *testing.T) {
	cpu, surge := gauge("cpu", constant(1).step(2)), gauge("requests", constant(10).step(20))
	checkPresent(t, observe(t, symptom.CPU, cpu, gauge("requests", constant(10))), true)
	checkPresent(t, observe(t, symptom.CPU, cpu, surge), false)
	checkPresent(t, observe(t, symptom.TrafficUp, cpu, surge), true)
}

func TestScalingDoesNotChangeTraffic(t *testing.T) {
	old := ofInstance(gauge("requests", constant(30).step(-20)), "a", 0, testPoints)
	added := ofInstance(gauge("requests", constant(20)), "b", faultStart, testPoints)
	checkPresent(t, observe(t, symptom.TrafficDown, old), true)
	checkPresent(t, observe(t, symptom.TrafficDown, old, added), false)
}

func TestErrorRatioDependsOnCounts(t *testing.T) {
	for requests, want := range map[float64]bool{1: false, 100: true} {
		s := gauge("", constant(0).plus(1, 400, 402))
		s.Signal, s.Counts = evidence.Errors, slices.Repeat([]float64{requests}, testPoints)
		checkPresent(t, observe(t, symptom.Errors, s), want)
	}
}

func TestGaugeOfFewRequestsIsWeak(t *testing.T) {
	for rate, want := range map[float64]bool{0.05: false, 5: true} {
		checkPresent(t, observe(t, symptom.Latency, gauge("latency", constant(1).step(3)), gauge("rps", constant(rate))), want)
	}
}

func TestAffectedInstances(t *testing.T) {
	fast, slow := gauge("latency", constant(1)), gauge("latency", constant(1).step(5))
	added := ofInstance(slow, "b", faultStart, testPoints)
	for name, test := range map[string]struct {
		other evidence.Series
		want  []string
	}{
		"other is normal":    {ofInstance(fast, "a", 0, testPoints), []string{"b"}},
		"other is slow":      {ofInstance(slow, "a", 0, testPoints), nil},
		"other was replaced": {ofInstance(fast, "a", 0, faultStart+5), nil},
	} {
		o := observe(t, symptom.Latency, test.other, added)
		checkPresent(t, o, true)
		if !slices.Equal(o.Instances, test.want) {
			t.Errorf("%s: instances = %v, want %v", name, o.Instances, test.want)
		}
	}
}

func TestDeviationIsTwoSided(t *testing.T) {
	for delta, want := range map[float64]bool{-8: true, 0: false, 8: true} {
		s := gauge("cache_limit", noisy(10, 0.05, 1).step(delta))
		o, _ := Deviation(&s, testWindow())
		checkPresent(t, o, want)
	}
}

func BenchmarkObserve(b *testing.B) {
	for _, services := range []int{10, 100, 1000} {
		var snapshot evidence.Snapshot
		for i := range services {
			for j, name := range []string{"cpu", "memory", "latency", "requests", "errors"} {
				s := gauge(name, func(second int) float64 { return noisy(10, 0.1, 1)(second + (5*i+j)*testPoints) })
				s.Entity = fmt.Sprint("service-", i)
				snapshot.Series = append(snapshot.Series, s)
			}
		}
		b.Run(fmt.Sprint("series=", len(snapshot.Series)), func(b *testing.B) {
			for b.Loop() {
				Observe(&snapshot, Prepare(&snapshot), testWindow())
			}
		})
	}
}
