package scenario

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
)

const (
	// defaultClock is the busiest hour.
	defaultClock = 15 * time.Hour
	// defaultPerSecond is the rate of a route.
	defaultPerSecond = 2
	// By default, a run ends followTime after the last start or end of a change.
	followTime                = 2 * time.Minute
	maxDuration, maxPerSecond = 7 * 24 * time.Hour, 1000
	// maxCalls limits a run, which is held in memory and takes about 4 kB per call.
	maxCalls = 500_000
	// minPeriod limits the repetition of a change.
	minPeriod = time.Second
)

var (
	componentName = regexp.MustCompile(`^[a-z][a-z0-9.-]*$`)
	routeHeader   = regexp.MustCompile(`^(?:([A-Z]+) +(/[a-z0-9/_-]+))? *(?:([0-9.]+)/s)?$`)
	callToken     = regexp.MustCompile(`->|[(),]|[^\s(),>-]+(?:-[^\s(),>-]+)*|\S`)
)

// Parse returns the scenario of a text. An error names the line. The lines may be in any order, and those that
// begin with # are comments.
func Parse(text string) (*Scenario, error) {
	s := &Scenario{Seed: 1, Clock: defaultClock, Dialects: map[string]string{}}

	hasLine := map[string]bool{}

	for pass := range passes {
		for i, line := range strings.Split(text, "\n") {
			words := strings.Fields(line)
			if len(words) == 0 || strings.HasPrefix(words[0], "#") || passOf(words[0]) != pass {
				continue
			}

			if hasLine[words[0]] && slices.Contains([]string{"seed", "clock", "until"}, words[0]) {
				return nil, fmt.Errorf("line %d: there is an earlier %q line", i+1, words[0])
			}

			hasLine[words[0]] = true

			if err := s.parseLine(words[0], words[1:]); err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
		}

		if len(s.Routes) == 0 {
			return nil, errors.New(`there is no "system" line`)
		}
	}

	if s.Duration == 0 {
		s.Duration = s.defaultDuration()
	}

	for _, c := range s.Changes {
		if c.At >= s.Duration {
			return nil, fmt.Errorf("the change at %s is not before the end at %s", formatDuration(c.At), formatDuration(s.Duration))
		}
	}

	if calls := s.calls(); calls > maxCalls {
		return nil, fmt.Errorf("a run may have at most %d calls, got up to %.0f: lower the rates or end it sooner", maxCalls, calls)
	}
	return s, nil
}

// calls estimates the calls of a run from the highest values of its parameters.
func (s *Scenario) calls() (calls float64) {
	for _, e := range s.Edges() {
		entry := e.Route.Call.Component
		perSecond := e.Route.PerSecond * (s.Highest(entry, Traffic) + s.Highest(entry, Crawler))

		if KindOf(e.Callee) == Database {
			perSecond *= s.Highest(e.Caller, Queries)
		}

		calls += perSecond * s.Duration.Seconds()
	}
	return calls
}

// passes is the number of times that Parse reads the text.
const passes = 3

// passOf returns the pass in which a line is read. Settings refer to components, and changes to their replicas.
func passOf(keyword string) int {
	switch keyword {
	case "system":
		return 0
	case "at":
		return 2
	}
	return 1
}

// ReadFile returns the scenario in a file.
func ReadFile(path string) (*Scenario, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	s, err := Parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func (s *Scenario) defaultDuration() time.Duration {
	var last time.Duration
	for _, c := range s.Changes {
		last = max(last, c.At+c.For)
	}
	return last + followTime
}

func (s *Scenario) parseLine(keyword string, words []string) (err error) {
	if len(words) == 0 {
		return fmt.Errorf("%q is followed by nothing", keyword)
	}

	if slices.Contains(words, "#") {
		return errors.New("a comment must have its own line")
	}

	switch rest := strings.Join(words, " "); keyword {
	case "seed":
		if s.Seed, err = strconv.ParseUint(rest, 10, 64); err != nil {
			err = fmt.Errorf("seed must be an integer of at least 0, got %q", rest)
		}
	case "clock":
		s.Clock, err = parseDuration(keyword, rest)
	case "until":
		if s.Duration, err = parseDuration(keyword, rest); err == nil && s.Duration == 0 {
			err = errors.New("until must be later than 0s")
		}
	case "system":
		err = s.parseSystem(rest)
	case "dialect":
		err = s.parseDialects(words)
	case "set":
		err = s.parseSettings(words[0], words[1:])
	case "at":
		err = s.parseChange(words)
	case "expect", "score":
		err = s.addExpectation(keyword, rest)
	default:
		err = fmt.Errorf("unknown keyword %q: use seed, clock, until, system, dialect, set, at, expect or score", keyword)
	}
	return err
}

func parseDuration(field, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > maxDuration {
		return 0, fmt.Errorf("%s must be a duration between 0s and %s, got %q", field, formatDuration(maxDuration), text)
	}
	return d, nil
}

// parseSystem parses "[METHOD /path] [RATE/s]: calls", or only the calls. Each call of the list is a route.
func (s *Scenario) parseSystem(text string) error {
	header, calls, hasHeader := strings.Cut(text, ":")
	if !hasHeader {
		header, calls = "", text
	}

	template, err := parseHeader(strings.TrimSpace(header))
	if err != nil {
		return err
	}

	p := callParser{tokens: callToken.FindAllString(calls, -1)}

	roots, err := p.list()
	if err != nil {
		return err
	}
	if len(p.tokens) > 0 {
		return fmt.Errorf("unexpected %q", p.tokens[0])
	}

	for _, root := range roots {
		route := template
		route.Call = root

		if err := s.addRoute(route); err != nil {
			return err
		}
	}
	return nil
}

func parseHeader(text string) (Route, error) {
	match := routeHeader.FindStringSubmatch(text)
	if match == nil {
		return Route{}, fmt.Errorf(`a route must begin like "POST /checkout 0.5/s:", got %q`, text)
	}

	route := Route{Method: match[1], Path: match[2], PerSecond: defaultPerSecond}
	if match[3] == "" {
		return route, nil
	}

	var err error
	if route.PerSecond, err = strconv.ParseFloat(match[3], 64); err != nil || route.PerSecond <= 0 || route.PerSecond > maxPerSecond {
		return route, fmt.Errorf("the rate must be above 0/s and at most %d/s, got %s/s", maxPerSecond, match[3])
	}
	return route, nil
}

func (s *Scenario) addRoute(route Route) error {
	if err := checkCall("", route.Call); err != nil {
		return err
	}

	if route.Path == "" {
		route.Method = "GET"
		route.Path = "/" + lastService(route.Call)
	}

	if slices.ContainsFunc(s.Routes, func(r Route) bool { return r.Name() == route.Name() }) {
		return fmt.Errorf(`two routes are named %s: give one its own line that begins like "system GET /other:"`, route.Name())
	}

	s.Routes = append(s.Routes, route)
	return nil
}

// lastService returns the last service in the text of a call, or "".
func lastService(call Call) string {
	for _, next := range slices.Backward(call.Calls) {
		if name := lastService(next); name != "" {
			return name
		}
	}

	if KindOf(call.Component) == Service {
		return call.Component
	}
	return ""
}

// checkCall checks that each component of a call can have its place. caller is empty for the first.
func checkCall(caller Kind, call Call) error {
	var allowed []Kind

	switch caller {
	case "":
		allowed = []Kind{Service, Proxy, Cron}
	case Service:
		allowed = []Kind{Service, Proxy, Database, Cache, Queue, ObjectStore, ThirdParty}
	case Proxy:
		allowed = []Kind{Service, Proxy}
	case Queue, Cron:
		allowed = []Kind{Service}
	}

	switch kind := KindOf(call.Component); {
	case caller == "" && !slices.Contains(allowed, kind):
		return fmt.Errorf("a route cannot begin with the %s %s", kind, call.Component)
	case !slices.Contains(allowed, kind):
		return fmt.Errorf("a %s cannot call the %s %s", caller, kind, call.Component)
	case (kind == Proxy || kind == Cron) && len(call.Calls) != 1:
		return fmt.Errorf("%s must call one component, got %d", call.Component, len(call.Calls))
	}

	for _, next := range call.Calls {
		if err := checkCall(KindOf(call.Component), next); err != nil {
			return err
		}
	}
	return nil
}

// callParser parses this grammar:
//
//	list = call {"," call}
//	call = name ["->" (call | "(" list ")")]
type callParser struct{ tokens []string }

func (p *callParser) accept(token string) bool {
	if len(p.tokens) == 0 || p.tokens[0] != token {
		return false
	}

	p.tokens = p.tokens[1:]
	return true
}

func (p *callParser) list() (calls []Call, err error) {
	for hasMore := true; hasMore; hasMore = p.accept(",") {
		call, err := p.call()
		if err != nil {
			return nil, err
		}

		calls = append(calls, call)
	}
	return calls, nil
}

func (p *callParser) call() (call Call, err error) {
	if len(p.tokens) == 0 {
		return call, errors.New("a component is missing at the end")
	}

	call.Component = p.tokens[0]
	p.tokens = p.tokens[1:]

	if !componentName.MatchString(call.Component) || call.Component == NoComponent {
		return call, fmt.Errorf("%q is not a valid name of a component", call.Component)
	}
	if !p.accept("->") {
		return call, nil
	}

	if !p.accept("(") {
		next, err := p.call()
		call.Calls = []Call{next}

		return call, err
	}

	if call.Calls, err = p.list(); err == nil && !p.accept(")") {
		err = errors.New(`")" is missing`)
	}
	return call, err
}

func (s *Scenario) checkComponent(name string) error {
	if names := s.Components(); !slices.Contains(names, name) {
		return fmt.Errorf("unknown component %q: the system has %s", name, strings.Join(names, ", "))
	}
	return nil
}

// parseDialects parses words of the form service=dialect.
func (s *Scenario) parseDialects(words []string) error {
	var known []string
	for _, d := range dialect.Services() {
		known = append(known, d.Name)
	}

	for _, word := range words {
		service, name, _ := strings.Cut(word, "=")
		if err := s.checkComponent(service); err != nil {
			return err
		}

		switch {
		case KindOf(service) != Service:
			return fmt.Errorf("%s is a %s, and only a service has a choice of dialects", service, KindOf(service))
		case !slices.Contains(known, name):
			return fmt.Errorf("unknown dialect %q: use %s", name, strings.Join(known, ", "))
		}

		s.Dialects[service] = name
	}
	return nil
}

func (s *Scenario) parseSettings(component string, words []string) error {
	if err := s.checkComponent(component); err != nil {
		return err
	}
	if len(words) == 0 {
		return fmt.Errorf("%s is followed by no parameter=value", component)
	}

	for _, word := range words {
		setting, err := parseSetting(component, word)
		if err != nil {
			return err
		}

		s.Set(setting)
	}
	return nil
}

// Set adds a setting after the others of its component, or replaces the earlier one.
func (s *Scenario) Set(setting Setting) {
	position := len(s.Settings)

	for i, known := range s.Settings {
		if known.Component != setting.Component {
			continue
		}

		if known.Parameter == setting.Parameter {
			s.Settings[i] = setting
			return
		}

		position = i + 1
	}

	s.Settings = slices.Insert(s.Settings, position, setting)
}

// parseSetting parses parameter=value.
func parseSetting(component, text string) (setting Setting, err error) {
	name, value, _ := strings.Cut(text, "=")
	kind := KindOf(component)

	var known []string

	for _, d := range definitions {
		if !slices.Contains(d.kinds, kind) {
			continue
		}

		if string(d.Parameter) == name {
			v, err := d.parse(value)
			return Setting{Component: component, Parameter: d.Parameter, Value: v}, err
		}

		known = append(known, string(d.Parameter))
	}
	return setting, fmt.Errorf("the %s %s has no parameter %q: it has %s", kind, component, name, strings.Join(known, ", "))
}

func (s *Scenario) addExpectation(keyword, text string) error {
	e, err := parseExpectation(text)
	if err != nil {
		return err
	}

	for _, c := range e.Causes {
		if c.Component == AnyComponent || c.Component == NoComponent {
			continue
		}

		if err := s.checkComponent(c.Component); err != nil {
			return err
		}
	}

	e.IsScored = keyword == "score"
	s.Expectations = append(s.Expectations, e)

	return nil
}
