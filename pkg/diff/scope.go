package diff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// NoMatchError means that a condition of a scope selects nothing.
type NoMatchError struct {
	Field, Value string
	// Wider is the scope without that condition.
	Wider Scope
}

func (e *NoMatchError) Error() string {
	text := fmt.Sprintf("%s %q matches no telemetry of the period or its baseline", e.Field, e.Value)
	if services := e.Wider.Services; e.Field == "route" && len(services) > 0 {
		text += " in " + strings.Join(services, ", ")
	}

	return text
}

// Scope selects a part of the system. The zero value selects all of it.
//
// A scope includes the calls to its entities, and what its entities or requests depend on. If these have spans, it also
// includes the entities without spans that nothing is known to use, such as a database with only an exporter, and the databases
// that a service without database spans may use. Without routes, it includes the producers whose messages have stopped arriving.
type Scope struct {
	// Services has names or IDs of entities.
	Services []string
	// Routes has span names or paths, with or without their methods.
	Routes []string
	// Environment excludes the entities of other environments.
	Environment string
	// IncludesBackends adds the traced services that the selected ones may use, if none of these has spans or a known user.
	// That describes a proxy with only logs or metrics. If none of its dependencies is known, it may use any entity.
	IncludesBackends bool
	// IncludesSystem adds the entities that may be connected with the selected ones, in either direction. Calls without spans are
	// invisible, so these are all entities of the same namespace and environment, and the callers in other namespaces.
	IncludesSystem bool
}

func (c *comparison) includes(e *identity.Entity) bool { return c.inScope == nil || c.inScope[e] }

// selectRows sets the rows and the entities that are in scope.
func (c *comparison) selectRows() error {
	var rows []*row

	for i, r := range slices.Concat(c.Rows, c.BaselineRows) {
		e := edge{sender: c.table.Sender(r.Service, r.Replica), callee: c.table.Callee(&r.Key)}
		rows = append(rows, &row{Row: r, edge: e, inBaseline: i >= len(c.Rows)})
	}

	rows, err := c.applyScope(rows)
	if err != nil {
		return err
	}

	for _, r := range rows {
		switch {
		case r.Role == summary.Log:
			c.logs = append(c.logs, r)
		case r.Measure == summary.Duration:
			r.callee = nil
			c.requests = append(c.requests, r)
		case r.Measure == summary.Stalled:
			c.stalled = append(c.stalled, r)
		case r.Measure == summary.Unfinished:
			c.unfinished = append(c.unfinished, r)
		case r.Measure == summary.Hanging:
			c.hanging = append(c.hanging, r)
		case r.Measure == summary.ImpliedCall: // it only shows a dependency
		default:
			c.spans = append(c.spans, r)
		}
	}

	return nil
}

func (c *comparison) applyScope(rows []*row) ([]*row, error) {
	if len(c.Scope.Services) == 0 && len(c.Scope.Routes) == 0 && c.Scope.Environment == "" {
		return rows, nil
	}

	roots, err := c.scopeRoots()
	if err != nil {
		return nil, err
	}

	c.inScope = map[*identity.Entity]bool{}

	if len(c.Scope.Routes) == 0 {
		for e := range roots {
			c.includeWithDependencies(e)
		}

		c.includeStoppedProducers(rows, roots)
		c.includeBackends(roots)
		c.includeSystem(roots)
	} else if rows, err = c.applyRoute(rows, roots); err != nil {
		return nil, err
	}

	c.includeUnconnected()

	for store := range c.hiddenStores() {
		c.inScope[store] = true
		roots[store] = true
	}

	// Only its callers can show that an entity is slow or unreachable if it sends no spans.
	return filter(rows, func(r *row) bool {
		callsRoot := roots[r.callee] && c.inScope[r.callee] && r.Measure != summary.Duration && c.inEnvironment(r.sender)
		return c.inScope[r.sender] || callsRoot
	}), nil
}

func (c *comparison) inEnvironment(e *identity.Entity) bool {
	return c.Scope.Environment == "" || e.Environment == "" || e.Environment == c.Scope.Environment
}

// scopeRoots returns the entities that match the services and the environment.
func (c *comparison) scopeRoots() (map[*identity.Entity]bool, error) {
	all := c.table.Entities()

	wanted := c.Scope.Environment
	if wanted != "" && !slices.ContainsFunc(all, func(e *identity.Entity) bool { return e.Environment == wanted }) {
		return nil, &NoMatchError{"environment", wanted, Scope{Services: c.Scope.Services, Routes: c.Scope.Routes}}
	}

	if len(c.Scope.Services) > 0 {
		all = nil
		for _, name := range c.Scope.Services {
			all = append(all, c.table.Find(name)...)
		}
	}

	roots := map[*identity.Entity]bool{}

	for _, e := range all {
		if c.inEnvironment(e) {
			roots[e] = true
		}
	}

	if len(roots) == 0 && len(c.Scope.Services) > 0 {
		return nil, &NoMatchError{"service", strings.Join(c.Scope.Services, ", "), Scope{Routes: c.Scope.Routes, Environment: wanted}}
	}

	return roots, nil
}

func (c *comparison) includeWithDependencies(e *identity.Entity) {
	if c.inScope[e] || !c.inEnvironment(e) {
		return
	}

	c.inScope[e] = true

	for dependency := range e.Dependencies {
		c.includeWithDependencies(dependency)
	}
}

// includeStoppedProducers adds the entities whose messages have nearly stopped reaching a root. An idle consumer shows
// nothing about the reason.
func (c *comparison) includeStoppedProducers(rows []*row, roots map[*identity.Entity]bool) {
	consumed := filter(rows, func(r *row) bool {
		return r.Role == summary.Send && r.Measure == summary.SelfTime && r.Callee.Service != "" && roots[c.table.Sender(r.Callee.Service, "")]
	})

	for producer, g := range groupBy(consumed, func(r *row) *identity.Entity { return r.sender }).all {
		if expected := g.before.Count * c.scale() * c.settledShare(); expected >= minNotableCount && countFactor*g.now.Count < expected {
			c.includeWithDependencies(producer)
		}
	}
}

// includeBackends implements Scope.IncludesBackends.
func (c *comparison) includeBackends(roots map[*identity.Entity]bool) {
	for root := range roots {
		if !c.Scope.IncludesBackends || root.IsTraced || root.IsUsed || root.Kind != "" {
			return
		}
	}

	for _, e := range c.table.Entities() {
		for root := range roots {
			mayBeBackend := e.IsTraced || len(root.Dependencies) == 0

			if mayBeBackend && e.MayShareScope(root) {
				c.includeWithDependencies(e)
			}
		}
	}
}

// includeSystem implements Scope.IncludesSystem.
func (c *comparison) includeSystem(roots map[*identity.Entity]bool) {
	if !c.Scope.IncludesSystem {
		return
	}

	for _, e := range c.table.Entities() {
		for root := range roots {
			if _, callsRoot := e.Dependencies[root]; callsRoot || e.MayShareScope(root) {
				c.includeWithDependencies(e)
			}
		}
	}
}

// includeUnconnected adds the entities that may be hidden dependencies of those in scope.
func (c *comparison) includeUnconnected() {
	environments := map[string]bool{"": true}
	namespaces := map[string]bool{"": true}

	hasSpans := false

	for e := range c.inScope {
		hasSpans = hasSpans || e.IsTraced
		environments[e.Environment] = true
		namespaces[e.Namespace] = true
	}

	for _, e := range c.table.Entities() {
		isUnconnected := !e.IsTraced && !e.IsUsed
		if hasSpans && isUnconnected && environments[e.Environment] && namespaces[e.Namespace] {
			c.inScope[e] = true
		}
	}
}

// hiddenStores returns the databases that a traced service in scope may use without spans, because it is not seen to use
// any. These are the databases of the other services in its namespace.
func (c *comparison) hiddenStores() map[*identity.Entity]bool {
	type place struct{ namespace, environment string }

	storesOf := func(e *identity.Entity) (stores []*identity.Entity) {
		for used := range e.Dependencies {
			if used.Kind == entity.Database {
				stores = append(stores, used)
			}
		}
		return stores
	}

	lacksStore := map[place]bool{}

	for e := range c.inScope {
		if e.IsTraced && len(storesOf(e)) == 0 {
			lacksStore[place{e.Namespace, e.Environment}] = true
		}
	}

	hidden := map[*identity.Entity]bool{}

	for _, e := range c.table.Entities() {
		for _, store := range storesOf(e) {
			if lacksStore[place{e.Namespace, e.Environment}] && !c.inScope[store] {
				hidden[store] = true
			}
		}
	}

	return hidden
}

// applyRoute includes the entities that the route reaches, and removes the spans of other operations.
func (c *comparison) applyRoute(rows []*row, roots map[*identity.Entity]bool) ([]*row, error) {
	var pending []operation

	byOperation := map[operation][]*row{}

	for _, r := range rows {
		byOperation[r.operation()] = append(byOperation[r.operation()], r)

		if r.Measure == summary.Duration && roots[r.sender] && slices.ContainsFunc(c.Scope.Routes, r.step().hasRoute) {
			pending = append(pending, r.operation())
		}
	}

	if len(pending) == 0 {
		return nil, &NoMatchError{"route", strings.Join(c.Scope.Routes, ", "), Scope{Services: c.Scope.Services, Environment: c.Scope.Environment}}
	}

	reached := map[operation]bool{}

	for ; len(pending) > 0; pending = pending[1:] {
		op := pending[0]
		if reached[op] {
			continue
		}

		reached[op] = true
		c.inScope[op.entity] = true

		for _, r := range byOperation[op] {
			if r.Callee.Service != "" {
				pending = append(pending, operation{c.table.Sender(r.Callee.Service, ""), r.Callee.Request})
			}
		}

		// A declared dependency has no spans that would show which routes use it.
		for dependency := range op.entity.Dependencies {
			if !dependency.IsTraced {
				c.inScope[dependency] = true
			}
		}
	}

	// Logs and the spans of unfinished requests belong to no operation.
	isSelected := func(r *row) bool { return r.Request == "" || reached[r.operation()] }
	c.otherTraces = errorTracesOutside(rows, isSelected)

	return filter(rows, isSelected), nil
}

// errorTracesOutside returns the examples of the errors of the period that no selected span has.
func errorTracesOutside(rows []*row, isSelected func(*row) bool) map[id.Trace]bool {
	failed := group{rows: filter(rows, func(r *row) bool { return r.Role != summary.Log && r.hasError() })}
	outside := failed.traces()

	for t := range failed.where(isSelected).traces() {
		delete(outside, t)
	}

	return outside
}

func (s step) hasRoute(route string) bool {
	return IsRoute(s.name, route) || s.detail == route || s.title() == route
}

// IsRoute reports whether an operation is a route, with or without its method.
func IsRoute(operation, route string) bool {
	return operation == route || strings.HasSuffix(operation, " "+route)
}
