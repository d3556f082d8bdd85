package generate

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// NoFault is the name of the systems that have only harmless events.
const NoFault = "no fault"

const (
	// A fault begins after minBaseline and up to baselineRange more. The run ends after faultDuration of it.
	minBaseline, baselineRange, faultDuration = 3 * time.Minute, 30 * time.Second, 150 * time.Second
	// minRate is the number of calls per second that the place of a fault must have.
	minRate = 0.15
	// healthyShare is the share of the systems that have no fault.
	healthyShare = 0.1
)

// role is the place of a fault in a call.
type role int

const (
	callee role = iota
	caller
	// entry is the first component of the route.
	entry
	// host is that of the first instance of the callee.
	host
	resolver
)

// fault is a kind of fault.
type fault struct {
	name string
	// It is placed in a call from one kind of component to another. An empty kind is any but a queue.
	from, to scenario.Kind
	target   role

	parameter scenario.Parameter
	// Its value is between low and high, or low if high is 0. With isFactor, that multiplies the initial value.
	low, high float64
	isFactor  bool

	onRoute, fromCaller, oneReplica, byDeploy bool
	// prepare, if set, gives the system what the fault needs, and reports whether it can.
	prepare func(*generator, scenario.Edge) bool
}

func faults() []fault {
	const (
		service, database, cache, queue = scenario.Service, scenario.Database, scenario.Cache, scenario.Queue
		thirdParty, objectStore         = scenario.ThirdParty, scenario.ObjectStore
	)

	return []fault{
		{name: "service is down", to: service, parameter: scenario.Running},
		{name: "service hangs", to: service, parameter: scenario.Frozen, low: 1},
		{name: "service fails", to: service, parameter: scenario.Errors, low: 0.2, high: 1},
		{name: "service fails on one route", to: service, parameter: scenario.Errors, low: 1, onRoute: true},
		{name: "service fails after a deploy", to: service, parameter: scenario.Errors, low: 0.3, high: 1, byDeploy: true},
		{name: "service is slow after a deploy", to: service, parameter: scenario.Work, low: 0.3, high: 1, byDeploy: true},
		{name: "service waits", to: service, parameter: scenario.Wait, low: 0.5, high: 5},
		{name: "service loses CPU", to: service, parameter: scenario.Cores, low: 0.01, high: 0.04},
		{name: "service has network delay", from: service, to: service, parameter: scenario.Latency, low: 0.3, high: 1.5},
		{name: "service leaks memory", to: service, parameter: scenario.MemoryLeak, low: 0.02, high: 0.1},
		{name: "service leaks connections", to: database, target: caller, parameter: scenario.Leak, low: 1},
		{name: "service repeats queries", to: database, target: caller, parameter: scenario.Queries, low: 25, high: 40, onRoute: true, byDeploy: true},
		{name: "service has a short timeout", from: service, to: service, target: caller, parameter: scenario.Timeout, low: 0.005, high: 0.02, byDeploy: true},
		{name: "replica fails", to: service, parameter: scenario.Errors, low: 1, oneReplica: true, prepare: replicate},
		{name: "replica fills its heap", to: service, parameter: scenario.Heap, low: 0.992, oneReplica: true, prepare: replicate},
		{name: "mesh limits connections", from: service, to: service, parameter: scenario.MeshLimit, low: 1, prepare: addMesh},
		{name: "crawler saturates a database", to: database, target: entry, parameter: scenario.Crawler, low: 15, onRoute: true, prepare: limitDatabase},

		{name: "database is down", to: database, parameter: scenario.Running},
		{name: "database of one cluster is down", to: database, parameter: scenario.Running, oneReplica: true, prepare: addClusters},
		{name: "database is slow", to: database, parameter: scenario.Work, low: 0.4, high: 2.5},
		{name: "statement is slow", to: database, parameter: scenario.Work, low: 0.8, high: 3, onRoute: true},
		{name: "table is locked", to: database, parameter: scenario.Lock, low: 1, onRoute: true},
		{name: "column is missing", to: database, parameter: scenario.MissingColumn, low: 1, onRoute: true},
		{name: "database denies a client", to: database, parameter: scenario.Denied, low: 1, fromCaller: true},

		{name: "cache is down", to: cache, parameter: scenario.Running},
		{name: "cache is down and its client exits", to: cache, parameter: scenario.Running, prepare: requireCache},
		{name: "cache evicts its keys", to: cache, parameter: scenario.Hits, prepare: relyOnCache},

		{name: "third party hangs", to: thirdParty, parameter: scenario.Frozen, low: 1},
		{name: "third party is slow", to: thirdParty, parameter: scenario.Work, low: 8, high: 30, isFactor: true},
		{name: "third party fails", to: thirdParty, parameter: scenario.Errors, low: 0.5, high: 1},
		{name: "third party limits the rate", to: thirdParty, parameter: scenario.RateLimit, low: 0.03},
		{name: "certificate expires", to: thirdParty, parameter: scenario.ExpiredCertificate, low: 1},
		{name: "API key is revoked", to: thirdParty, parameter: scenario.Denied, low: 1},
		{name: "object store denies a client", to: objectStore, parameter: scenario.Denied, low: 1, fromCaller: true},

		{name: "queue is down", to: queue, parameter: scenario.Running},
		{name: "worker stops consuming", from: queue, to: service, parameter: scenario.Consuming},
		{name: "worker fails", from: queue, to: service, parameter: scenario.Errors, low: 0.8, high: 1},
		{name: "worker waits", from: queue, to: service, parameter: scenario.Wait, low: 3.5, high: 20},
		{name: "workflow panics", from: queue, to: service, parameter: scenario.Panics, low: 1, prepare: isWorkflow},

		{name: "DNS is down", from: service, to: service, target: resolver, parameter: scenario.Running},
		{name: "host loses CPU", from: service, to: service, target: host, parameter: scenario.Cores, low: 0.01, high: 0.04, prepare: sharesHost},
	}
}

// faultOf returns that of a seed, or nil. All kinds are equally likely.
func faultOf(seed uint64) *fault {
	random := rand.New(rand.NewPCG(seed, 0xbf58476d1ce4e5b9))
	if random.Float64() < healthyShare {
		return nil
	}

	all := faults()
	return &all[random.IntN(len(all))]
}

// Name returns the kind of the fault in the scenario of a seed, or NoFault.
func Name(seed uint64) string {
	if f := faultOf(seed); f != nil {
		return f.name
	}
	return NoFault
}

// addEvents adds a fault, if f is not nil, and harmless events. It reports whether the system has a place for f.
func (g *generator) addEvents(f *fault) bool {
	start := minBaseline + time.Duration(g.random.Int64N(int64(baselineRange))).Truncate(time.Second)
	g.Duration = start + faultDuration

	var added *scenario.Change

	if f != nil {
		e, ok := g.place(f)
		if !ok || f.prepare != nil && !f.prepare(g, e) {
			return false
		}

		added = g.change(f, e, start)
		g.Changes = append(g.Changes, *added)
	}

	g.degradePipeline(added)

	if f == nil || g.chance(0.4) {
		g.addHarmlessEvent(added)
	}
	return true
}

// rate returns the calls per second of a route.
func (g *generator) rate(route *scenario.Route) float64 {
	return route.PerSecond * model.TrafficLevel(g.Clock)
}

// place returns a call that suits a fault.
func (g *generator) place(f *fault) (scenario.Edge, bool) {
	var places []scenario.Edge

	for _, e := range g.Edges() {
		from := scenario.KindOf(e.Caller)

		isCaller := f.from == "" && from != scenario.Queue || e.Caller != "" && from == f.from
		isRequest := scenario.KindOf(e.Route.Call.Component) != scenario.Cron

		if isCaller && isRequest && scenario.KindOf(e.Callee) == f.to && g.rate(e.Route) >= minRate {
			places = append(places, e)
		}
	}

	if len(places) == 0 {
		return scenario.Edge{}, false
	}
	return oneOf(g, places...), true
}

func (g *generator) change(f *fault, e scenario.Edge, start time.Duration) *scenario.Change {
	c := &scenario.Change{At: start, ByDeploy: f.byDeploy}
	c.Component = f.component(e)
	c.Parameter = f.parameter
	c.Value = f.low

	if f.high != 0 {
		c.Value = g.between(f.low, f.high)
	}
	if f.isFactor {
		c.Value = rounded(c.Value * g.Value(c.Component, c.Parameter))
	}

	if f.onRoute {
		c.Path = e.Route.Path
	}
	if f.fromCaller {
		c.Caller = e.Caller
	}
	if f.oneReplica {
		c.Replica = 1
	}
	return c
}

func (f *fault) component(e scenario.Edge) string {
	switch f.target {
	case caller:
		return e.Caller
	case entry:
		return e.Route.Call.Component
	case host:
		return scenario.HostName(scenario.HostOf(e.Callee, 0))
	case resolver:
		return scenario.ResolverName
	}
	return e.Callee
}

func replicate(g *generator, e scenario.Edge) bool {
	g.set(e.Callee, scenario.Replicas, max(2, g.Value(e.Callee, scenario.Replicas)))
	return true
}

func addClusters(g *generator, _ scenario.Edge) bool {
	g.set(scenario.ClusterName, scenario.Replicas, 3)
	return true
}

// addMesh puts sidecars before a service whose requests overlap.
func addMesh(g *generator, e scenario.Edge) bool {
	g.set(e.Callee, scenario.MeshLimit, 1024)
	g.set(e.Callee, scenario.Replicas, 1)
	g.set(e.Callee, scenario.Wait, min(0.8, rounded(0.4/g.rate(e.Route))))

	return g.rate(e.Route) >= 3*minRate
}

// limitDatabase lets the usual requests of a route use a small part of a database.
func limitDatabase(g *generator, e scenario.Edge) bool {
	const utilization, maxWork = 0.05, 0.3

	g.set(e.Callee, scenario.Cores, 1)
	g.set(e.Callee, scenario.Work, min(maxWork, rounded(utilization/g.rate(e.Route))))

	// The crawler's requests should not outnumber all others by far.
	return g.rate(e.Route) <= 3*minRate && g.Replicas(e.Callee) == 1
}

func requireCache(g *generator, e scenario.Edge) bool {
	g.set(e.Caller, scenario.NeedsCache, 1)
	return true
}

// relyOnCache makes the queries behind a cache expensive.
func relyOnCache(g *generator, e scenario.Edge) bool {
	i := slices.IndexFunc(g.services, func(s *service) bool { return s.name == e.Caller })

	g.set(e.Callee, scenario.Hits, 0.95)
	g.set(g.services[i].database, scenario.Work, g.between(0.15, 0.4))

	return true
}

func isWorkflow(_ *generator, e scenario.Edge) bool {
	d, _ := dialect.FindQueue(e.Caller)
	return d.IsWorkflow
}

// sharesHost reports whether both ends of a call have an instance on one host. With only one service on it, nothing
// could tell the host from the service.
func sharesHost(g *generator, e scenario.Edge) bool {
	for index := range g.Replicas(e.Caller) {
		if scenario.HostOf(e.Caller, index) == scenario.HostOf(e.Callee, 0) {
			return true
		}
	}
	return false
}

// addHarmlessEvent adds an event that should page nobody, in another component than the fault.
func (g *generator) addHarmlessEvent(fault *scenario.Change) {
	e := oneOf(g, g.Edges()...)
	kind, first := scenario.KindOf(e.Callee), e.Route.Call.Component

	c := scenario.Change{At: 2*time.Minute + time.Duration(g.random.IntN(150))*time.Second}
	c.Component = e.Callee

	switch choice := g.random.IntN(6); {
	case choice <= 1 && kind == scenario.Service:
		c.Parameter = scenario.Version
		c.Value = 1
		c.ByDeploy = true
	case choice == 2 && kind == scenario.Service: // a blip
		c.Parameter = scenario.Work
		c.Value = rounded(4 * g.Value(e.Callee, scenario.Work))
		c.For = time.Duration(5+g.random.IntN(10)) * time.Second
	case choice == 3 && kind == scenario.Service:
		c.Parameter = scenario.NotFound
		c.Value = 0.2
		c.For = time.Minute
	case choice <= 3 && kind == scenario.Database: // a batch
		c.Parameter = scenario.Work
		c.Value = rounded(2 * g.Value(e.Callee, scenario.Work))
		c.For = 2 * time.Minute
	case choice == 4 && scenario.KindOf(first) != scenario.Cron: // an import
		c.Component = first
		c.Parameter = scenario.Traffic
		c.Value = 3
		c.Path = e.Route.Path
		c.For = 90 * time.Second
	default:
		c.Component = scenario.CollectorName
		c.Parameter = scenario.Running
		c.Replica = g.random.IntN(scenario.Hosts + 1)
		c.For = 30 * time.Second
	}

	if fault == nil || fault.Component != c.Component {
		g.Changes = append(g.Changes, c)
	}
}
