package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// parseChange parses "TIME component[/replica] (phrase [value] | parameter=value) {qualifier argument}".
func (s *Scenario) parseChange(words []string) (err error) {
	if len(words) < 3 {
		return errors.New(`a change must look like "at 5m orders is down"`)
	}

	var c Change
	if c.At, err = parseDuration("at", words[0]); err != nil {
		return err
	}

	component, replica, hasReplica := strings.Cut(words[1], "/")
	if err := s.checkComponent(component); err != nil {
		return err
	}

	if hasReplica {
		if c.Replica, err = strconv.Atoi(replica); err != nil || c.Replica < 1 || c.Replica > s.Replicas(component) {
			return fmt.Errorf("the replica of %s must be between 1 and %d, got %q", component, s.Replicas(component), replica)
		}
	}

	end := slices.IndexFunc(words, isQualifier)
	if end < 2 {
		end = len(words)
	}

	if c.Setting, err = parseEffect(component, strings.Join(words[2:end], " ")); err != nil {
		return err
	}

	c.ByDeploy = c.Parameter == Version

	for qualifier := range slices.Chunk(words[end:], 2) {
		if err := s.qualify(&c, qualifier); err != nil {
			return err
		}
	}

	if err := s.checkChange(&c); err != nil {
		return err
	}

	s.Changes = append(s.Changes, c)
	return nil
}

func isQualifier(word string) bool {
	return slices.Contains([]string{"on", "from", "for", "every", "by"}, word)
}

// parseEffect parses "phrase [value]" or parameter=value.
func parseEffect(component, text string) (Setting, error) {
	if strings.Contains(text, "=") {
		return parseSetting(component, text)
	}

	var known []string

	for _, d := range definitions {
		if d.phrase == "" || !slices.Contains(d.kinds, KindOf(component)) {
			continue
		}

		if text == d.phrase {
			return Setting{Component: component, Parameter: d.Parameter, Value: d.faulty}, nil
		}
		if value, ok := strings.CutPrefix(text, d.phrase+" "); ok {
			return parseSetting(component, string(d.Parameter)+"="+value)
		}

		known = append(known, d.phrase)
	}

	if len(known) == 0 {
		return Setting{}, fmt.Errorf("%s cannot change", component)
	}
	return Setting{}, fmt.Errorf("unknown change %q of the %s %s: use parameter=value or one of: %s", text, KindOf(component), component, strings.Join(known, ", "))
}

func (s *Scenario) qualify(c *Change, words []string) (err error) {
	if len(words) < 2 {
		return fmt.Errorf("%q is followed by nothing", words[0])
	}

	switch argument := words[1]; words[0] {
	case "on":
		c.Path = argument
	case "from":
		c.Caller = argument
	case "for":
		if c.For, err = parseDuration("for", argument); err == nil && c.For == 0 {
			err = errors.New("for must be longer than 0s")
		}
	case "every":
		c.Every, err = parseDuration("every", argument)
	default:
		if words[0] != "by" || argument != "deploy" {
			return fmt.Errorf(`unknown qualifier %q: use on, from, for, every or "by deploy"`, strings.Join(words, " "))
		}

		c.ByDeploy = true
	}
	return err
}

// checkChange rejects a change that could have no effect, or another one than its text says.
func (s *Scenario) checkChange(c *Change) error {
	kind := KindOf(c.Component)
	concernsProcess := slices.Contains([]Parameter{Running, Frozen, Version, Workers, Cores, Heap, Pool}, c.Parameter) || kind == Collector

	switch {
	case c.Parameter.definition().isFixed:
		return fmt.Errorf("%s cannot change during a run", c.Parameter)
	case c.Every > 0 && (c.For == 0 || c.For >= c.Every || c.Every < minPeriod):
		return fmt.Errorf(`"every" must be at least %v, and requires a shorter "for"`, minPeriod)
	case c.ByDeploy && kind != Service && kind != Proxy:
		return fmt.Errorf("the %s %s has no deploys", kind, c.Component)
	case c.ByDeploy && (c.Every > 0 || c.Parameter == Running):
		return errors.New(`"by deploy" cannot be combined with "every" or "is down"`)
	case concernsProcess && (c.Path != "" || c.Caller != ""):
		return fmt.Errorf(`%s concerns a whole process, so it cannot be combined with "on" or "from"`, c.Parameter)
	case !s.isReached(c):
		return fmt.Errorf("%q has no effect: it needs a route with that path and caller in which %s %s", c.String(), c.Component, placeOf(c.Parameter))
	}
	return nil
}

// place is what a component must do for a parameter to have an effect.
type place string

const (
	anywhere place = "is called"
	entry    place = "is the first of a route"
	consumer place = "consumes from a queue"
	client   place = "queries a database"
)

func placeOf(p Parameter) place {
	switch p {
	case Traffic, Crawler, Patience:
		return entry
	case Consumers, Consuming, Panics:
		return consumer
	case Queries, Pool, PoolTimeout, Leak:
		return client
	}
	return anywhere
}

// isReached reports whether a call has the path and the caller of a change, and the place of its parameter.
func (s *Scenario) isReached(c *Change) bool {
	if slices.Contains(infrastructure(), c.Component) {
		return true
	}

	edges := s.Edges()

	for _, e := range edges {
		hasPath := c.Path == "" || c.Path == e.Route.Path
		hasCaller := c.Caller == "" || c.Caller == e.Caller

		if e.Callee == c.Component && hasPath && hasCaller && hasPlace(edges, e, placeOf(c.Parameter)) {
			return true
		}
	}
	return false
}

// hasPlace reports whether the callee of one of the edges has a place in its route.
func hasPlace(edges []Edge, e Edge, p place) bool {
	switch p {
	case entry:
		return e.Caller == "" && KindOf(e.Callee) != Cron
	case consumer:
		return KindOf(e.Caller) == Queue
	case client:
		return slices.ContainsFunc(edges, func(next Edge) bool {
			return next.Route == e.Route && next.Caller == e.Callee && KindOf(next.Callee) == Database
		})
	}
	return true
}
