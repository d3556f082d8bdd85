package scenario

import (
	"maps"
	"slices"
)

// removal removes one part of a scenario, if that still has it.
type removal func(*Scenario)

// Shrink returns a part of s that still fails, and from which no single route, component, dialect, setting or change
// can be removed. It is delta debugging (Zeller and Hildebrandt 2002). fail reports for each candidate whether it
// fails as s does, and may test them concurrently. The result has no expectations, and s is not modified.
func Shrink(s *Scenario, fail func([]*Scenario) ([]bool, error)) (*Scenario, error) {
	s = s.without(nil)

	for parts := 2; ; {
		removals := s.removals()
		size := max(1, (len(removals)+parts-1)/parts)

		smaller, err := removeAny(s, slices.Collect(slices.Chunk(removals, size)), fail)

		switch {
		case err != nil:
			return nil, err
		case smaller != nil:
			s = smaller
		case size == 1:
			return s, nil
		}

		parts = min(2*parts, len(removals))
	}
}

// removeAny returns s without as many of the groups as it can, or nil if all are necessary.
func removeAny(s *Scenario, groups [][]removal, fail func([]*Scenario) ([]bool, error)) (*Scenario, error) {
	var (
		candidates []*Scenario
		tried      [][]removal
	)

	for _, group := range groups {
		if c := s.without(group); c != nil {
			candidates = append(candidates, c)
			tried = append(tried, group)
		}
	}

	fails, err := fail(candidates)
	if err != nil || !slices.Contains(fails, true) {
		return nil, err
	}

	// Groups that are unnecessary one by one may not be so together. Each combination has one group more.
	var (
		combined     []removal
		combinations []*Scenario
	)

	for i, group := range tried {
		if !fails[i] {
			continue
		}

		if c := s.without(slices.Concat(combined, group)); c != nil {
			combined = append(combined, group...)
			combinations = append(combinations, c)
		}
	}

	if fails, err = fail(combinations[1:]); err != nil {
		return nil, err
	}

	for i, isFailing := range slices.Backward(fails) {
		if isFailing {
			return combinations[i+1], nil
		}
	}
	return combinations[0], nil
}

// removals returns those of all parts of s. Each makes s smaller.
func (s *Scenario) removals() (all []removal) {
	for _, route := range s.Routes {
		all = append(all, func(s *Scenario) {
			s.Routes = slices.DeleteFunc(s.Routes, func(r Route) bool { return r.Name() == route.Name() })
		})
	}

	for _, change := range s.Changes {
		all = append(all, func(s *Scenario) {
			s.Changes = slices.DeleteFunc(s.Changes, func(c Change) bool { return c == change })
		})
	}

	for _, component := range s.Components() {
		if !slices.Contains(infrastructure(), component) {
			all = append(all, func(s *Scenario) { s.removeComponent(component) })
		}
	}

	for _, service := range slices.Sorted(maps.Keys(s.Dialects)) {
		all = append(all, func(s *Scenario) { delete(s.Dialects, service) })
	}

	for _, setting := range s.Settings {
		all = append(all, func(s *Scenario) {
			s.Settings = slices.DeleteFunc(s.Settings, func(other Setting) bool { return other == setting })
		})
	}
	return all
}

// removeComponent lets the callers of a component make its calls.
func (s *Scenario) removeComponent(component string) {
	var routes []Route

	for _, route := range s.Routes {
		if roots := spliced([]Call{route.Call}, component); len(roots) > 0 {
			route.Call = roots[0]
			routes = append(routes, route)
		}
	}

	s.Routes = routes
}

func spliced(calls []Call, component string) (kept []Call) {
	for _, call := range calls {
		call.Calls = spliced(call.Calls, component)

		if call.Component == component {
			kept = append(kept, call.Calls...)
		} else {
			kept = append(kept, call)
		}
	}
	return kept
}

// without returns a copy of s without some parts and what depends on them, or nil if that is not valid.
func (s *Scenario) without(removals []removal) *Scenario {
	c := &Scenario{
		Seed: s.Seed, Clock: s.Clock, Duration: s.Duration, Routes: slices.Clone(s.Routes),
		Dialects: maps.Clone(s.Dialects), Settings: slices.Clone(s.Settings), Changes: slices.Clone(s.Changes),
	}

	for _, remove := range removals {
		remove(c)
	}

	components := c.Components()
	isGone := func(name string) bool { return !slices.Contains(components, name) }

	maps.DeleteFunc(c.Dialects, func(service, _ string) bool { return isGone(service) })
	c.Settings = slices.DeleteFunc(c.Settings, func(setting Setting) bool { return isGone(setting.Component) })
	c.Changes = slices.DeleteFunc(c.Changes, func(change Change) bool { return !c.isReached(&change) })

	valid, err := Parse(c.String())
	if err != nil {
		return nil
	}
	return valid
}
