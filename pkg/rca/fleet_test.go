package rca_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Times of a fleet are in seconds.
const (
	rolloutStart = 600
	fleetEnd     = 1140
)

func fleetTime(second float64) evidence.Time { return 1_800_000_000_000 + evidence.Time(second*1000) }

// defect is the misbehavior of a pod. The zero value is none.
type defect struct {
	// errors is a share of the requests.
	errors float64
	// delay is in seconds, cpu in cores and leak in MiB per second.
	delay, cpu, leak float64
	// from is the time at which the defect appears.
	from float64
}

type pod struct {
	id, version string
	start, end  float64
	// speed is the factor by which its node changes its latency and CPU usage.
	speed  float64
	defect defect
}

func (p *pod) defectAt(t float64) defect {
	if t < p.defect.from {
		return defect{}
	}
	return p.defect
}

// coldness falls from 1 to 0 in the first minute of a new pod.
func (p *pod) coldness(t float64) float64 {
	if p.start == 0 {
		return 0
	}
	return math.Exp(-(t - p.start) / 20)
}

// fleet simulates requests to replicated services.
type fleet struct {
	random  *rand.Rand
	calls   map[string][]string
	pods    map[string][]*pod
	changes []evidence.Change
}

func newFleet(seed uint64) *fleet {
	f := &fleet{
		random: rand.New(rand.NewPCG(seed, 1)),
		calls:  map[string][]string{"web": {"catalog", "catalog", "orders"}, "orders": {"prices", "pay"}},
		pods:   map[string][]*pod{},
	}
	for _, service := range []string{"catalog", "orders", "pay", "prices", "web"} {
		for range 3 {
			f.addPod(service, "1", 0, defect{})
		}
	}
	return f
}

func (f *fleet) noise(sigma float64) float64 { return math.Exp(sigma * f.random.NormFloat64()) }

func (f *fleet) addPod(service, version string, start float64, d defect) {
	p := &pod{fmt.Sprint(service, "-", len(f.pods[service])), version, start, fleetEnd, f.noise(0.1), d}
	f.pods[service] = append(f.pods[service], p)
	if start > 0 {
		f.changes = append(f.changes, evidence.Change{
			Time: fleetTime(start), Kind: evidence.Deploy, Entity: service, Instance: p.id, Version: version, Previous: "1",
		})
	}
}

// canary adds one pod of version 2.
func (f *fleet) canary(service string, d defect) {
	f.addPod(service, "2", rolloutStart+20*f.random.Float64(), d)
}

// roll replaces one pod after the other with version 2, at the given interval.
func (f *fleet) roll(service string, interval float64, d defect) {
	start := rolloutStart + 20*f.random.Float64()
	for _, old := range f.pods[service] {
		f.addPod(service, "2", start, d)
		start += interval
		old.end = start
	}
}

// serve appends the spans of a request, and reports whether its caller fails.
func (f *fleet) serve(trace *evidence.Trace, service string, parent int, t float64, offset time.Duration) bool {
	pods := f.pods[service]
	p := pods[f.random.IntN(len(pods))]
	for t < p.start || t >= p.end {
		p = pods[f.random.IntN(len(pods))]
	}

	d, index := p.defectAt(t), len(trace.Spans)
	self := time.Duration((0.015*p.speed*f.noise(0.5)*(1+4*p.coldness(t)) + d.delay) * float64(time.Second))
	span := evidence.Span{Parent: parent, Entity: service, Instance: p.id, Name: "GET /" + service, Kind: 2, Offset: offset, Duration: self, Critical: self}
	span.Failed = f.random.Float64() < d.errors+0.0005
	trace.Spans = append(trace.Spans, span)
	for _, callee := range f.calls[service] {
		child := len(trace.Spans)
		span.Failed = f.serve(trace, callee, index, t, offset+span.Duration) || span.Failed
		span.Duration += trace.Spans[child].Duration
	}
	if span.Failed {
		span.Error = "HTTP 500"
	}

	trace.Spans[index] = span
	return span.Failed
}

// totals sums the requests of one window.
type totals struct{ requests, failed, ownFailed, seconds, selfSeconds float64 }

// subject identifies the requests of a service, of one of its pods, or to one of its callees.
type subject struct{ service, pod, peer string }

// run returns a sample of the traces and the totals of each window of the given length.
func (f *fleet) run(step int) (traces []evidence.Trace, windows map[subject][]totals) {
	const rate, sampling = 8, 8
	windows = map[subject][]totals{}
	var spans []evidence.Span
	for i := range fleetEnd * rate {
		t := (float64(i) + 0.5) / rate
		trace := evidence.Trace{Start: fleetTime(t), Weight: sampling, Spans: spans[:0]}
		f.serve(&trace, "web", -1, t, 0)
		spans = trace.Spans
		for j, span := range spans {
			subjects := []subject{{service: span.Entity, pod: span.Instance}, {service: span.Entity}, {peer: span.Entity}}
			if step != 5 {
				subjects = subjects[:1]
			} else if span.Parent >= 0 {
				subjects[2].service = spans[span.Parent].Entity
			}

			for _, s := range subjects {
				if windows[s] == nil {
					windows[s] = make([]totals, fleetEnd/step)
				}

				w := &windows[s][int(t)/step]
				w.requests++
				w.seconds += span.Duration.Seconds()
				w.selfSeconds += span.Critical.Seconds()
				if !span.Failed {
					continue
				}
				w.failed++
				if !slices.ContainsFunc(trace.Spans, func(c evidence.Span) bool { return c.Parent == j && c.Failed }) {
					w.ownFailed++
				}
			}
		}
		if i%sampling == 0 {
			trace.ID, trace.Spans = fmt.Sprint(i), slices.Clone(spans)
			traces = append(traces, trace)
		}
	}
	return traces, windows
}

// snapshot returns spans and their series if step is 5. Otherwise it returns gauges of each pod at that
// interval, without a call graph.
func (f *fleet) snapshot(step int) *evidence.Snapshot {
	slices.SortStableFunc(f.changes, func(a, b evidence.Change) int { return cmp.Compare(a.Time, b.Time) })
	s := &evidence.Snapshot{Range: evidence.Range{Start: fleetTime(0), End: fleetTime(fleetEnd)}, Complete: fleetTime(fleetEnd), Changes: f.changes}
	traces, windows := f.run(step)
	add := func(of subject, series evidence.Series, value func(w totals, t float64) float64) {
		series.Entity, series.Instance, series.Peer = of.service, of.pod, of.peer
		for i, w := range windows[of] {
			if t := float64((i + 1) * step); w.requests > 0 {
				series.Times, series.Values = append(series.Times, fleetTime(t)), append(series.Values, value(w, t))
				if series.Signal != "" {
					series.Counts = append(series.Counts, w.requests)
				}
			}
		}

		s.Series = append(s.Series, series)
	}
	rate := func(w totals, _ float64) float64 { return w.requests / float64(step) }
	latency := func(w totals, _ float64) float64 { return w.seconds / w.requests }
	signal := func(signal evidence.Signal) evidence.Series {
		return evidence.Series{Source: evidence.Spans, Signal: signal}
	}
	gauge := func(name, unit string) evidence.Series {
		return evidence.Series{Source: evidence.Metrics, Name: name, Unit: unit}
	}
	addSpans := func(of subject) {
		add(of, signal(evidence.Requests), rate)
		add(of, signal(evidence.Latency), latency)
		add(of, signal(evidence.Errors), func(w totals, _ float64) float64 { return w.failed / w.requests })
	}
	for _, service := range slices.Sorted(maps.Keys(f.pods)) {
		e := evidence.Entity{ID: service, Kind: evidence.Service}
		for _, p := range f.pods[service] {
			e.Instances = append(e.Instances, evidence.Instance{ID: p.id, Version: p.version, Seen: evidence.Range{Start: fleetTime(p.start), End: fleetTime(p.end)}})
			of := subject{service: service, pod: p.id}
			add(of, evidence.Series{Source: evidence.Metrics, Signal: evidence.Items}, rate)
			add(of, gauge("k8s.pod.cpu.usage", "{cpu}"), func(_ totals, t float64) float64 {
				return 0.1*p.speed*f.noise(0.15)*(1+8*p.coldness(t)) + p.defectAt(t).cpu
			})
			add(of, gauge("k8s.pod.memory.usage", "By"), func(_ totals, t float64) float64 {
				return (100*f.noise(0.02)*(1-0.7*p.coldness(t)) + p.defectAt(t).leak*(t-max(p.start, p.defect.from))) * (1 << 20)
			})
			if step == 5 {
				add(of, signal(evidence.Items), rate)
				addSpans(of)
				continue
			}
			add(of, gauge("request_rate", "1/s"), rate)
			add(of, gauge("latency", "s"), latency)
			add(of, gauge("success_rate", "%"), func(w totals, _ float64) float64 { return 100 - 100*w.failed/w.requests })
		}

		s.Entities = append(s.Entities, e)
		if step != 5 {
			continue
		}

		s.Traces = traces
		addSpans(subject{service: service})
		add(subject{service: service}, signal(evidence.SelfTime), func(w totals, _ float64) float64 { return w.selfSeconds / w.requests })
		add(subject{service: service}, signal(evidence.OwnErrors), func(w totals, _ float64) float64 { return w.ownFailed / w.requests })

		for _, callee := range slices.Compact(slices.Clone(f.calls[service])) {
			s.Edges = append(s.Edges, evidence.Edge{Caller: service, Callee: callee})
			addSpans(subject{service: service, peer: callee})
		}
	}
	return s
}
