// Package generate chooses a scenario from a seed: a system, its traffic and instrumentation, harmless events and
// a fault.
package generate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/scenario"
)

const (
	// A system has between minPeak and maxPeak requests per second in its busiest hour.
	minPeak, maxPeak = 2.0, 4.0
	// maxDepth limits the services in a chain of calls.
	maxDepth = 5
	// Each system has at least minRoutes.
	minRoutes = 4
)

// generator holds the state of one choice.
type generator struct {
	*scenario.Scenario
	random *rand.Rand

	services []*service
	// proxy is empty if users call the services directly.
	proxy string
}

// service is a service with its dependencies, which are empty if it has none of that kind.
type service struct {
	name string
	// caller is nil for a service that users call.
	caller *service
	depth  int
	// queue is set if it gets jobs from its caller instead of calls.
	queue string

	database, cache, remote string
}

func (g *generator) chance(p float64) bool { return g.random.Float64() < p }

// between returns a number whose logarithm is uniform, with two significant digits.
func (g *generator) between(low, high float64) float64 {
	return rounded(low * math.Pow(high/low, g.random.Float64()))
}

func rounded(v float64) float64 {
	scale := math.Pow(10, 1-math.Floor(math.Log10(v)))
	if scale < 1 {
		return math.Round(v)
	}
	return math.Round(v*scale) / scale
}

func oneOf[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

func (g *generator) set(component string, p scenario.Parameter, value float64) {
	g.Set(scenario.Setting{Component: component, Parameter: p, Value: value})
}

// names returns the names of services, and the nouns of routes.
func names() []string {
	return []string{
		"accounts", "ads", "analytics", "audit", "auth", "billing", "bookings", "cart", "catalog", "chat", "checkout", "comments",
		"contracts", "coupons", "documents", "exports", "feeds", "fraud", "geo", "images", "inventory", "invoices", "ledger", "loyalty",
		"mailer", "media", "orders", "payments", "pricing", "profiles", "quotes", "ranking", "refunds", "reviews", "search", "sessions",
		"shipping", "subscriptions", "tax", "tickets", "users", "vendors", "wallet", "warehouse",
	}
}

// addSystem chooses the components, the routes and the settings.
func (g *generator) addSystem() {
	g.Clock = time.Duration(g.random.IntN(7*24*6)) * 10 * time.Minute

	if g.chance(0.5) {
		g.proxy = oneOf(g, generatedDialects(dialect.Proxies())...).Name
	}

	size := 1
	if g.chance(0.88) {
		size = int(g.between(2, 41))
	}

	available := names()
	g.random.Shuffle(len(available), func(i, j int) { available[i], available[j] = available[j], available[i] })

	for _, name := range available[:min(size, 40)] {
		g.addService(name)
	}

	g.addRoutes()

	for _, name := range g.Components() {
		g.configure(name)
	}

	if g.chance(0.05) {
		g.set(scenario.ClusterName, scenario.Replicas, 3)
	}
}

func (g *generator) addService(name string) {
	s := &service{name: name}

	if len(g.services) > 0 && g.chance(0.88) {
		s.caller = oneOf(g, g.services...)
		for s.caller.depth+1 >= maxDepth {
			s.caller = s.caller.caller
		}

		s.depth = s.caller.depth + 1
	}

	if s.caller != nil && g.chance(0.2) {
		s.queue = oneOf(g, generatedQueues()...).Name
	}

	d := g.chooseDialect(s)
	if d.Name != dialect.Default {
		g.Dialects[name] = d.Name
	}

	if s.caller == nil || g.chance(0.7) {
		s.database = d.Database
		if s.database == "" {
			s.database = oneOf(g, "postgres", "mysql")
		}

		// The others share one server of each product.
		if g.chance(0.35) {
			s.database += "-" + name
		}
	}

	if s.database != "" && g.chance(0.3) {
		s.cache = "redis"
	}

	if g.chance(0.3) {
		s.remote = oneOf(g, "s3", "api.mail.example", "api.maps.example", "api.moderation.example", "api.pay.example")
	}

	g.services = append(g.services, s)
}

// generatedDialects removes the opt-in dialects from a list.
func generatedDialects(all []dialect.Service) []dialect.Service {
	return slices.DeleteFunc(all, func(d dialect.Service) bool { return d.IsOptIn })
}

// generatedQueues returns the dialects of queues that are not opt-in.
func generatedQueues() []dialect.Queue {
	return slices.DeleteFunc(dialect.Queues(), func(q dialect.Queue) bool { return q.IsOptIn })
}

// chooseDialect returns the dialect of a service. Only services call one over gRPC, and only users call GraphQL.
func (g *generator) chooseDialect(s *service) dialect.Service {
	for {
		d := oneOf(g, generatedDialects(dialect.Services())...)

		isCalled := s.caller != nil && s.queue == ""
		fitsPlace := (!d.IsGRPC || isCalled) && (d.FailureStatus == 0 || s.caller == nil)

		if fitsPlace && d.Name != dialect.Uninstrumented {
			return d
		}
	}
}

// addRoutes adds a route that ends in each service. Their popularity follows Zipf's law.
func (g *generator) addRoutes() {
	nouns := names()
	count := max(len(g.services), minRoutes) + g.random.IntN(4)

	var total float64
	for rank := range count {
		total += 1 / float64(rank+1)
	}

	peak := g.between(minPeak, maxPeak)

	for n, rank := range g.random.Perm(count) {
		last := g.services[n%len(g.services)]

		route := scenario.Route{Method: oneOf(g, "GET", "GET", "POST"), Path: "/" + last.name, PerSecond: rounded(peak / total / float64(rank+1))}
		if n >= len(g.services) {
			route.Path += "/" + nouns[(n*7)%len(nouns)]
		}

		route.Call = g.routeTo(last)
		g.Routes = append(g.Routes, route)
	}

	if s := oneOf(g, g.services...); g.chance(0.2) {
		job := scenario.Call{Component: "cron", Calls: []scenario.Call{g.callOf(s, 1)}}
		g.Routes = append(g.Routes, scenario.Route{Method: "POST", Path: "/cleanup", PerSecond: oneOf(g, 0.02, 0.1), Call: job})
	}
}

// routeTo returns the calls from a user to a service. Each service on the way may also call another one.
func (g *generator) routeTo(s *service) scenario.Call {
	call := g.callOf(s, 0.9)

	for ; s.caller != nil; s = s.caller {
		if s.queue != "" {
			call = scenario.Call{Component: s.queue, Calls: []scenario.Call{call}}
		}

		next := call
		call = g.callOf(s.caller, 0.35)

		// A service calls only later ones, so there are no cycles.
		later := g.services[slices.Index(g.services, s.caller)+1:]
		if side := oneOf(g, later...); g.chance(0.25) && side != s && side.queue == "" && side.caller != nil {
			call.Calls = append(call.Calls, g.callOf(side, 0.5))
		}

		call.Calls = append(call.Calls, next)
	}

	if g.proxy != "" {
		call = scenario.Call{Component: g.proxy, Calls: []scenario.Call{call}}
	}
	return call
}

// callOf returns a call to a service that uses its stores with a probability.
func (g *generator) callOf(s *service, usesStores float64) scenario.Call {
	call := scenario.Call{Component: s.name}

	if s.database != "" && g.chance(usesStores) {
		if s.cache != "" && g.chance(0.6) {
			call.Calls = append(call.Calls, scenario.Call{Component: s.cache})
		}

		call.Calls = append(call.Calls, scenario.Call{Component: s.database})
	}

	if s.remote != "" && g.chance(0.6*usesStores) {
		call.Calls = append(call.Calls, scenario.Call{Component: s.remote})
	}
	return call
}

// configure chooses the settings of a component.
func (g *generator) configure(name string) {
	maybe := func(probability float64, p scenario.Parameter, values ...float64) {
		if g.chance(probability) {
			g.set(name, p, oneOf(g, values...))
		}
	}

	// The spreads give the ratios of p90 to p50 that real endpoints have: 1.5, 2.2 and 3.2.
	switch scenario.KindOf(name) {
	case scenario.Service:
		g.set(name, scenario.Work, g.between(0.002, 0.04))
		maybe(0.6, scenario.Spread, 0.6, 0.9)
		maybe(0.5, scenario.Replicas, 2, 2, 3)
		maybe(0.4, scenario.Workers, 8, 32)
		maybe(0.5, scenario.Timeout, 2, 5, 10)
		maybe(0.25, scenario.Retries, 1, 2)
		maybe(0.15, scenario.Breaker, 5)
		maybe(0.2, scenario.Queries, 2)
		maybe(0.3, scenario.Exporter, 1)
	case scenario.Database:
		g.set(name, scenario.Work, g.between(0.002, 0.03))
		maybe(0.6, scenario.Spread, 0.6, 0.9)
		maybe(0.4, scenario.LockTimeout, 5, 50)
		maybe(0.5, scenario.Exporter, 1)
	case scenario.Cache:
		maybe(0.4, scenario.Optional, 1)
		maybe(0.5, scenario.Exporter, 1)
	case scenario.ThirdParty:
		g.set(name, scenario.Work, g.between(0.04, 0.3))
		maybe(0.6, scenario.Spread, 0.6)
		maybe(0.1, scenario.Optional, 1)
	case scenario.Queue:
		g.configureQueue(name)
	}
}

func (g *generator) configureQueue(name string) {
	d, _ := dialect.FindQueue(name)

	if d.HasAttributes && g.chance(0.5) {
		g.set(name, scenario.Exporter, 1)
	}

	if d.IsWorkflow && g.chance(0.4) {
		g.set(name, scenario.Awaited, 1)
	}

	if d.IsWorkflow && g.chance(0.5) {
		g.set(name, scenario.Timeout, 3)
	}
}

// degradePipeline lets some systems lose telemetry in one of the ways that are known from real pipelines.
func (g *generator) degradePipeline(fault *scenario.Change) {
	if !g.chance(0.3) {
		return
	}

	switch bystander := g.bystander(fault); g.random.IntN(8) {
	case 0:
		g.set(scenario.CollectorName, scenario.Sampling, oneOf(g, 0.1, 0.5))
	case 1:
		g.set(scenario.CollectorName, scenario.Loss, 0.02)
	case 2:
		g.set(scenario.CollectorName, scenario.Delay, 20)
	case 3:
		g.set(scenario.CollectorName, scenario.Metrics, 0)
	case 4:
		g.set(scenario.CollectorName, scenario.Logs, 0)
	case 5:
		g.set(scenario.CollectorName, scenario.Address, 0)
	case 6:
		if bystander != "" {
			g.set(bystander, scenario.Skew, 2)
		}
	default:
		if bystander != "" {
			g.Dialects[bystander] = dialect.Uninstrumented
		}
	}
}

// bystander returns a service that users do not call and that is neither the target of a fault nor its caller, or "".
func (g *generator) bystander(fault *scenario.Change) string {
	for _, s := range g.services {
		isInvolved := fault != nil && (s.name == fault.Component || slices.Contains(g.Callers(fault.Component), s.name))
		if s.caller != nil && !isInvolved {
			return s.name
		}
	}
	return ""
}

// Scenario returns the scenario of a seed. Its first change is the fault, unless Name returns NoFault. It is safe for
// concurrent use.
func Scenario(seed uint64) (*scenario.Scenario, error) {
	random := rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15))
	f := faultOf(seed)

	// Most systems lack the place for some faults.
	for {
		g := &generator{Scenario: &scenario.Scenario{Seed: seed, Dialects: map[string]string{}}, random: random}
		g.addSystem()

		if !g.addEvents(f) {
			continue
		}

		s, err := scenario.Parse(g.String() + "expect " + string(scenario.Truth))
		if err != nil {
			return nil, fmt.Errorf("seed %d: %w", seed, err)
		}
		return s, nil
	}
}
