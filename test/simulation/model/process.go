package model

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/event"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

const (
	// initialUptime is the age of all processes at the start of a run.
	initialUptime = 3 * time.Hour
	// A rollout replaces one instance per rolloutStep. A new process works at half speed for warmUp.
	rolloutStep, warmUp = 30 * time.Second, 20 * time.Second
	// unreadyAfter is how long a stopped instance still gets calls while others run.
	unreadyAfter = 10 * time.Second
	// The delay of a restart doubles between these limits, as in Kubernetes.
	minBackoff, maxBackoff = 10 * time.Second, 5 * time.Minute
	// cacheCheck is the interval at which a service that needs its cache checks it.
	cacheCheck = 2 * time.Second

	// A request allocates garbagePerRequest of the heap, and background work garbagePerSecond.
	garbagePerRequest, garbagePerSecond = 0.004, 0.002
	// maxGCPause is the time to collect a heap that is full of live objects.
	maxGCPause = 3 * time.Second
)

// instance is the place of one replica, in which processes follow each other.
type instance struct {
	*component
	index, host int

	// process is nil while the instance is down, which it has been since stopped.
	process *process
	stopped time.Duration
	// deployed is the release of its next process.
	deployed *scenario.Change
	// starts counts its processes, and exits those that ended by themselves.
	starts, exits int
	// restart is the time before which it is not started again.
	restart time.Duration
}

// process is one life of an instance.
type process struct {
	*instance
	release *scenario.Change
	started time.Duration
	isDead  bool
	sender  *telemetry.Sender

	workers, cpu event.Semaphore
	// calls has those that it has yet to answer.
	calls    []*reply
	pools    []*pool
	breakers map[string]*breaker
	// admitted is the time of the last call that its rate limit has allowed.
	admitted time.Duration

	// leaked and garbage are shares of the heap. garbage was last updated at allocated.
	leaked, garbage        float64
	allocated, pausedUntil time.Duration

	usage usage
}

func (p *process) scope() scope { return scope{instance: p.instance, release: p.release} }

// start starts a process in an instance. An earlier one finishes its calls.
func (w *world) start(i *instance, at time.Duration) {
	i.starts++

	p := &process{instance: i, release: i.deployed, started: at, allocated: w.loop.Now(), admitted: -initialUptime, breakers: map[string]*breaker{}}
	i.process = p

	if w.value(scenario.Running, p.scope()) == 0 {
		w.kill(p)
		return
	}

	w.instrument(p)
	w.resize(p)
	w.notify()

	if i.initial[scenario.NeedsCache] == 1 {
		w.loop.Go(func() { w.watchCaches(p) })
	}
}

func (w *world) resize(p *process) {
	w.loop.Resize(&p.workers, int(w.value(scenario.Workers, p.scope())))
	w.loop.Resize(&p.cpu, int(math.Ceil(w.value(scenario.Cores, p.scope()))))
}

// reconcile applies the current parameters to the processes of a component.
func (w *world) reconcile(c *component) {
	for _, i := range c.instances {
		shouldRun := w.value(scenario.Running, scope{instance: i}) == 1

		switch {
		case i.process == nil && shouldRun && w.loop.Now() >= i.restart:
			w.start(i, w.loop.Now())
		case i.process != nil && !shouldRun:
			w.kill(i.process)
		case i.process != nil:
			w.resize(i.process)
		}
	}

	w.notify()
}

// kill ends a process at once. Its connections are reset, and what it has not exported is lost.
func (w *world) kill(p *process) {
	p.isDead = true

	if p.instance.process == p {
		p.instance.process = nil
		p.stopped = w.loop.Now()
	}

	for _, r := range p.calls {
		r.failure = &failure{reason: reset, peer: p.instance}
		w.loop.Set(&r.done)
	}

	p.calls = nil

	w.notify()
}

// exit kills a process, which is restarted after a delay.
func (w *world) exit(p *process) {
	if p.isDead {
		return
	}

	w.kill(p)

	p.restart = w.loop.Now() + min(minBackoff<<min(p.exits, 10), maxBackoff)
	p.exits++

	w.loop.At(p.restart, func() { w.reconcile(p.component) })
}

// watchCaches ends a process once one of its caches is down.
func (w *world) watchCaches(p *process) {
	var caches []*component

	for _, e := range w.Edges() {
		if callee := w.components[e.Callee]; e.Caller == p.name && callee.kind == scenario.Cache {
			caches = append(caches, callee)
		}
	}

	for p.instance.process == p {
		w.loop.Sleep(cacheCheck)

		for _, c := range caches {
			if cache := c.instances[p.index%len(c.instances)]; cache.process == nil && !p.isDead {
				w.logExit(p, &failure{reason: refused, peer: cache})
				w.exit(p)
			}
		}
	}
}

// scheduleRollout replaces the processes of a component one by one, and again for the rollback.
func (w *world) scheduleRollout(c *component, change *scenario.Change) {
	for _, i := range c.instances {
		if change.Replica != 0 && change.Replica != i.index+1 {
			continue
		}

		var previous *scenario.Change

		at := change.At
		if change.Replica == 0 {
			at += time.Duration(i.index) * rolloutStep
		}

		w.loop.At(at, func() {
			previous = i.deployed
			w.deploy(i, change)
		})

		if change.For > 0 {
			w.loop.At(at+change.For, func() { w.deploy(i, previous) })
		}
	}
}

func (w *world) deploy(i *instance, release *scenario.Change) {
	i.deployed = release
	w.start(i, w.loop.Now())
}

// version returns the value of service.version.
func (p *process) version() string {
	return fmt.Sprintf("1.%d.0", slices.Index(p.changes, p.release)+1)
}

// liveHeap returns the share of the heap that a collection cannot free.
func (w *world) liveHeap(p *process) float64 { return w.value(scenario.Heap, p.scope()) + p.leaked }

// allocate accounts for the memory of one request. If the heap is full, it stops the process for a collection, or
// ends it.
func (t *task) allocate() {
	p, now := t.process, t.loop.Now()
	if now < p.pausedUntil {
		return
	}

	p.leaked += t.own(scenario.MemoryLeak)
	p.garbage += garbagePerRequest + garbagePerSecond*(now-p.allocated).Seconds()
	p.allocated = now

	switch live := t.liveHeap(p); {
	case live >= 1:
		t.exit(p)
	case live+p.garbage >= 1:
		pause := time.Duration(math.Pow(live, 4) * float64(maxGCPause))

		p.garbage = 0
		p.pausedUntil = now + pause
		p.allocated = p.pausedUntil

		p.observeCollection(pause)
	}
}
