// Package signaltest tests the incidents of systems that have metrics or silences, and no request ledger.
package signaltest

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// window is the interval of series derived from spans and logs. All times in tests are in seconds.
const window = 5

func at(second int) evidence.Time { return evidence.Time(1_800_000_000+second) * 1000 }

// curve is a quantity as a function of time.
type curve func(second int) float64

func constant(v float64) curve { return func(int) float64 { return v } }

// with returns c with the value v in (from, to].
func (c curve) with(v float64, from, to int) curve {
	return func(second int) float64 {
		if second > from && second <= to {
			return v
		}
		return c(second)
	}
}

// system builds the snapshot of a simulated system.
type system struct {
	evidence.Snapshot
	end    int
	random *rand.Rand
}

func newSystem(end int) *system {
	return &system{evidence.Snapshot{Range: evidence.Range{Start: at(0), End: at(end)}, Complete: at(end)}, end, rand.New(rand.NewPCG(1, 2))}
}

// add samples value where count is positive.
func (s *system) add(series evidence.Series, step int, value, count curve) {
	for t := step; t <= s.end; t += step {
		if count(t) > 0 {
			series.Times, series.Values = append(series.Times, at(t)), append(series.Values, value(t))
			if series.Source != evidence.Metrics {
				series.Counts = append(series.Counts, count(t))
			}
		}
	}

	s.Series = append(s.Series, series)
	if i := slices.IndexFunc(s.Entities, func(e evidence.Entity) bool { return e.ID >= series.Entity }); i < 0 {
		s.Entities = append(s.Entities, evidence.Entity{ID: series.Entity, Kind: evidence.Service})
	} else if s.Entities[i].ID != series.Entity {
		s.Entities = slices.Insert(s.Entities, i, evidence.Entity{ID: series.Entity, Kind: evidence.Service})
	}
}

func (s *system) noisy(c curve) curve {
	return func(t int) float64 { return c(t) * math.Exp(0.05*s.random.NormFloat64()) }
}

func (s *system) gauge(entity, name string, step int, c curve) {
	s.add(evidence.Series{Entity: entity, Source: evidence.Metrics, Name: name}, step, s.noisy(c), constant(1))
}

func (s *system) log(entity, text string, rate curve) {
	count := func(t int) float64 { return rate(t) * window }
	s.Templates = append(s.Templates, evidence.Template{ID: entity + text, Entity: entity, Text: text})
	s.add(evidence.Series{Entity: entity, Source: evidence.Logs, Signal: evidence.LogRecords, Name: entity + text}, window, rate, count)
	s.add(evidence.Series{Entity: entity, Source: evidence.Logs, Signal: evidence.Items}, window, rate, count)
}

// service is a traced service with its own latency and error ratio.
type service struct {
	name            string
	latency, errors curve
}

func healthy(name string) service { return service{name, constant(0.02), constant(0)} }

func (v service) slow(from, to int) service {
	v.latency = v.latency.with(0.4, from, to)
	return v
}

func (v service) failing(ratio float64, from, to int) service {
	v.errors = v.errors.with(ratio, from, to)
	return v
}

// chain adds services of which each calls the next once per request.
func (s *system) chain(rate curve, services ...service) {
	callee := service{"", constant(0), constant(0)}
	for _, own := range slices.Backward(services) {
		add := func(signal evidence.Signal, peer string, c curve) {
			series := evidence.Series{Entity: own.name, Source: evidence.Spans, Signal: signal, Peer: peer}
			s.add(series, window, c, func(t int) float64 { return rate(t) * window })
		}
		below := callee
		callee = service{
			own.name,
			func(t int) float64 { return own.latency(t) + below.latency(t) },
			func(t int) float64 { return max(own.errors(t), below.errors(t)) },
		}
		add(evidence.Items, "", rate)
		add(evidence.Requests, "", rate)
		add(evidence.Latency, "", s.noisy(callee.latency))
		add(evidence.Errors, "", callee.errors)
		add(evidence.SelfTime, "", s.noisy(own.latency))
		add(evidence.OwnErrors, "", own.errors)
		if below.name != "" {
			s.Edges = append(s.Edges, evidence.Edge{Caller: own.name, Callee: below.name})
			add(evidence.Requests, below.name, rate)
			add(evidence.Latency, below.name, s.noisy(below.latency))
			add(evidence.Errors, below.name, below.errors)
		}
	}
}

// ongoing is the end of a fault that lasts.
const ongoing = math.MaxInt32

// outcome is the cause and time of an incident.
type outcome struct {
	cause      string
	start, end int
}

func check(t *testing.T, incidents []rca.Incident, want ...outcome) {
	t.Helper()
	var got []outcome
	for _, i := range incidents {
		fault := i.Window.Fault
		o := outcome{start: int(fault.Start.Sub(at(0)) / time.Second), end: int(fault.End.Sub(at(0)) / time.Second)}
		if len(i.Diagnosis.Causes) > 0 {
			o.cause = i.Diagnosis.Causes[0].Entity
		}
		if i.Ongoing {
			o.end = ongoing
		}

		got = append(got, o)
		for _, other := range incidents {
			if slices.ContainsFunc(i.Window.Baseline, other.Window.Fault.Overlaps) {
				t.Errorf("baseline %v of %v overlaps the incident at %v", i.Window.Baseline, o, other.Window.Fault)
			}
		}
	}
	if len(got) != len(want) || slices.ContainsFunc(want, func(o outcome) bool { return !slices.Contains(got, o) }) {
		t.Errorf("got incidents %v, want %v", got, want)
	}
}

// checkCauses compares the first causes of the incidents with a sorted list.
func checkCauses(t *testing.T, incidents []rca.Incident, want ...string) {
	t.Helper()

	got := make([]string, len(incidents))
	for i := range incidents {
		if causes := incidents[i].Diagnosis.Causes; len(causes) > 0 {
			got[i] = causes[0].Entity
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got causes %q, want %q", got, want)
	}
}
