// Package model simulates a distributed system from its mechanisms: workers, CPU, garbage collection, connection pools,
// locks, queues, caches, timeouts, retries and circuit breakers. A change sets one parameter, and its symptoms follow.
// The package imports nothing from Triflow.
//
// The files that begin with "trace" or "metrics" are the instrumentation. They report events in the dialect of each
// process, and never influence them.
package model

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/event"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

// Run returns the OTLP requests of a scenario, as telemetry.Recording.Encode does, and the result of Truth. The same
// scenario gives the same bytes on the same processor architecture. It is safe for concurrent use.
func Run(s *scenario.Scenario) ([]byte, []Harm, error) {
	recording := telemetry.NewRecording(s.Start(), s.Seed)
	actual := run(s, s.Changes, recording)

	requests, err := recording.Encode(s.Duration)
	return requests, harms(s, actual), err
}

// Telemetry is like Run without the truth.
func Telemetry(s *scenario.Scenario) ([]byte, error) {
	recording := telemetry.NewRecording(s.Start(), s.Seed)
	run(s, s.Changes, recording)

	return recording.Encode(s.Duration)
}

// world holds the state of one run.
type world struct {
	*scenario.Scenario
	loop event.Loop
	// recording is nil if only the outcomes matter.
	recording *telemetry.Recording

	components map[string]*component
	clusters   int
	// changed is set and replaced whenever a parameter changes or a process starts.
	changed *event.Signal

	generator rand.PCG
	random    *rand.Rand

	// load is the factor of all traffic by minute.
	load []float64

	outcomes outcomes
}

// component is a service or any other part of the system.
type component struct {
	name    string
	kind    scenario.Kind
	dialect dialect.Service

	initial   map[scenario.Parameter]float64
	changes   []*scenario.Change
	instances []*instance
	// pace is the factor of its work by minute.
	pace []float64

	// subscriptions has the consumers of a queue.
	subscriptions []*subscription
}

// run returns the outcomes of a scenario with some of its changes.
func run(s *scenario.Scenario, changes []scenario.Change, recording *telemetry.Recording) outcomes {
	w := &world{
		Scenario: s, recording: recording, components: map[string]*component{}, changed: new(event.Signal),
		clusters: s.Replicas(scenario.ClusterName), outcomes: outcomes{},
	}
	w.random = rand.New(&w.generator)
	w.load = w.wander("load", loadDeviation, loadMemory)

	names := s.Components()
	for _, name := range names {
		w.components[name] = w.newComponent(name)
	}

	for i := range changes {
		w.schedule(&changes[i])
	}

	for _, name := range names {
		for _, i := range w.components[name].instances {
			w.start(i, -initialUptime-time.Duration(i.index)*rolloutStep)
			w.loop.Go(func() { w.scrape(i) })
		}
	}

	for i := range s.Routes {
		w.startTraffic(&s.Routes[i])
	}

	w.loop.Run(s.Duration)
	return w.outcomes
}

func (w *world) newComponent(name string) *component {
	c := &component{
		name: name, kind: scenario.KindOf(name), dialect: w.Dialect(name),
		initial: map[scenario.Parameter]float64{}, pace: w.wander(name, paceDeviation, paceMemory),
	}

	for _, p := range scenario.Parameters() {
		c.initial[p] = w.Value(name, p)
	}

	for index := range w.Replicas(name) {
		c.instances = append(c.instances, &instance{component: c, index: index, host: scenario.HostOf(name, index)})
	}
	return c
}

// wander returns a factor for each minute, whose logarithm is a stationary AR(1) process.
func (w *world) wander(name string, deviation float64, memory time.Duration) (factors []float64) {
	random := source(w.Seed, "wander "+name)
	kept := math.Exp(-1 / memory.Minutes())
	x := deviation * random.NormFloat64()

	for range w.Duration/time.Minute + 1 {
		factors = append(factors, math.Exp(x))
		x = kept*x + deviation*math.Sqrt(1-kept*kept)*random.NormFloat64()
	}
	return factors
}

// derive returns the seed of a part of whatever has a seed. No draw then depends on the number of earlier draws, so
// a change alters only what it affects.
func derive(seed uint64, name string, index int) uint64 {
	// This is the finalizer of SplitMix64 (Steele, Lea and Flood 2014).
	z := seed ^ scenario.Hash(name) + uint64(index+1)*0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb

	return z ^ z>>31
}

func source(seed uint64, name string) *rand.Rand {
	return rand.New(rand.NewPCG(derive(seed, name, 0), derive(seed, name, 1)))
}

// draw is like source for random numbers that are used at once. It reuses one generator.
func (w *world) draw(seed uint64, name string) *rand.Rand {
	w.generator.Seed(derive(seed, name, 0), derive(seed, name, 1))
	return w.random
}

// schedule adds a change to its component, and the events at which it begins and ends.
func (w *world) schedule(change *scenario.Change) {
	c := w.components[change.Component]
	c.changes = append(c.changes, change)

	if change.ByDeploy {
		w.scheduleRollout(c, change)
		return
	}

	for at := change.At; at < w.Duration; at += change.Every {
		w.loop.At(at, func() { w.reconcile(c) })

		if change.For > 0 {
			w.loop.At(at+change.For, func() { w.reconcile(c) })
		}
		if change.Every == 0 {
			break
		}
	}
}

// scope is the situation in which a parameter is read.
type scope struct {
	*instance
	// release is the deploy that the process comes from, or nil.
	release *scenario.Change
	// These are empty outside a call.
	path, caller string
}

// value returns the current value of a parameter. The last change of the scenario that applies has precedence.
func (w *world) value(p scenario.Parameter, in scope) float64 {
	for _, c := range slices.Backward(in.changes) {
		if c.Parameter != p {
			continue
		}

		isActive := c.IsActive(w.loop.Now())
		if c.ByDeploy {
			isActive = in.release == c
		}

		isReplica := c.Replica == 0 || c.Replica == in.index+1
		isCall := (c.Path == "" || c.Path == in.path) && (c.Caller == "" || c.Caller == in.caller)

		if isActive && isReplica && isCall {
			return c.Value
		}
	}
	return in.initial[p]
}

// valueOf returns the value for an instance of a component that every system has.
func (w *world) valueOf(p scenario.Parameter, component string, index int) float64 {
	return w.value(p, scope{instance: w.components[component].instances[index]})
}

func (w *world) notify() {
	w.loop.Set(w.changed)
	w.changed = new(event.Signal)
}

// await blocks until a condition on the parameters or the processes is true, and reports whether that was before the
// deadline.
func (w *world) await(condition func() bool, deadline time.Duration) bool {
	for !condition() {
		if !w.loop.Wait(w.changed, deadline) {
			return false
		}
	}
	return true
}

// deadlineAfter returns the time after a limit in seconds, of which 0 means none.
func (w *world) deadlineAfter(limit float64) time.Duration {
	if limit == 0 {
		return event.Never
	}
	return w.loop.Now() + scenario.Seconds(limit)
}
