package shop

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Kind identifies a type of injectable fault.
type Kind string

// Fault kinds. See Faults for descriptions.
const (
	BadDeploy      Kind = "bad-deploy"
	SlowLeaf       Kind = "slow-leaf"
	FailingService Kind = "failing-service"
	Saturation     Kind = "saturation"
	LostContext    Kind = "lost-context"
	RetryStorm     Kind = "retry-storm"
	OneCustomer    Kind = "one-customer"
)

// Fault parameters.
const (
	slowLeafDelay  = 400 * time.Millisecond // median delay added by slow-leaf
	failureRatio   = 0.5                    // fraction of requests that fail under bad-deploy and failing-service
	stormAttempts  = 7                      // short attempts under retry-storm, before one with the normal timeout
	stormTimeout   = 3 * time.Millisecond   // shorter than almost all calls
	faultyCustomer = "initech"              // the customer whose requests fail under one-customer
)

// Fault describes a fault kind and the services it can target.
type Fault struct {
	Kind        Kind
	Description string
	Target      string   // default target
	Targets     []string // valid targets
}

// Faults returns all supported faults in display order.
func Faults() []Fault {
	return []Fault{
		{SlowLeaf, "a slow disk adds about 400 ms to each operation", "stock-db", namesWhere(func(spec) bool { return true })},
		{FailingService, "corrupt memory makes the running replicas fail half of their requests", "payment", namesWhere(func(spec) bool { return true })},
		{Saturation, "background load saturates the CPU of a single replica, so requests queue", "pricing", namesWhere(func(spec) bool { return true })},
		{LostContext, "outgoing calls and messages carry no trace context", "checkout", namesWhere(propagatesContext)},
		{RetryStorm, "calls time out after 3 ms and are tried up to 8 times", "cart", namesWhere(makesCalls)},
		{OneCustomer, "an invalid account record fails all requests of one customer", "payment", namesWhere(servesHTTP)},
		{BadDeploy, "a new version fails half of its requests", "checkout", namesWhere(func(spec) bool { return true })},
	}
}

// servesHTTP reports whether the service has HTTP routes.
func servesHTTP(sp spec) bool { return len(sp.routes) > 0 }

// propagatesContext reports whether the service makes calls or publishes messages.
func propagatesContext(sp spec) bool {
	return makesCalls(sp) || containsStep(sp.steps(), func(s step) bool { _, ok := s.(publish); return ok })
}

// makesCalls reports whether the service makes synchronous calls to other shop services.
func makesCalls(sp spec) bool {
	return containsStep(sp.steps(), func(s step) bool {
		switch s.(type) {
		case call, query:
			return true
		}
		return false
	})
}

func namesWhere(match func(spec) bool) []string {
	var names []string
	for _, sp := range topology() {
		if match(sp) {
			names = append(names, sp.name)
		}
	}
	return names
}

// resolveTarget validates a fault and its target. An empty target selects the fault's default.
func resolveTarget(kind Kind, target string) (string, error) {
	all := Faults()
	i := slices.IndexFunc(all, func(f Fault) bool { return f.Kind == kind })
	if i < 0 {
		kinds := make([]string, len(all))
		for i, f := range all {
			kinds[i] = string(f.Kind)
		}
		return "", fmt.Errorf("unknown fault %q: must be one of %s", kind, strings.Join(kinds, ", "))
	}
	if target == "" {
		return all[i].Target, nil
	}
	if !slices.Contains(all[i].Targets, target) {
		return "", fmt.Errorf("invalid fault-target %q for %s: must be one of %s", target, kind, strings.Join(all[i].Targets, ", "))
	}
	return target, nil
}

// faultSet tracks active faults, with at most one target per kind. It is safe for concurrent use.
type faultSet struct {
	mu      sync.RWMutex // guards the fields below
	active  map[Kind]activeFault
	changed chan struct{} // closed and replaced at every change
}

type activeFault struct {
	target string
	since  time.Time
}

func newFaultSet() *faultSet {
	return &faultSet{active: map[Kind]activeFault{}, changed: make(chan struct{})}
}

// affects reports whether the fault is active on the service.
func (fs *faultSet) affects(kind Kind, service string) bool {
	fs.mu.RLock()
	defer fs.mu.RUnlock()

	o, active := fs.active[kind]
	return active && o.target == service
}

// get returns a fault's state and a channel that is closed when any fault changes.
func (fs *faultSet) get(kind Kind) (o activeFault, active bool, changed <-chan struct{}) {
	fs.mu.RLock()
	defer fs.mu.RUnlock()

	o, active = fs.active[kind]
	return o, active, fs.changed
}

// set enables a fault or changes its target.
func (fs *faultSet) set(kind Kind, target string, now time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if o, active := fs.active[kind]; active && o.target == target {
		return
	}

	fs.active[kind] = activeFault{target, now}
	fs.notify()
}

// clear disables a fault.
func (fs *faultSet) clear(kind Kind) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if _, active := fs.active[kind]; active {
		delete(fs.active, kind)
		fs.notify()
	}
}

// notify wakes all waiters. The caller must hold mu.
func (fs *faultSet) notify() {
	close(fs.changed)
	fs.changed = make(chan struct{})
}
