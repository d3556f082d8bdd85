package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// everyEnvironment is the name of the sampler for what has none of its own.
	everyEnvironment = "__default__"
	// environmentKey is the attribute that tells environments apart here.
	environmentKey = "deployment.environment.name"
	maxKeyFields   = 8
)

// refinery translates rules files, as of release 3. In them the first rule that matches decides, so each policy but the first
// matches only what none before it does.
type refinery struct{ draft }

// Refinery translates a rules file of Refinery in YAML, JSON or TOML. The error is for what is none.
func Refinery(b []byte) (*samplingv1.PolicySet, []Line, error) {
	root, err := parse(b)
	if err != nil {
		var tree map[string]any
		if toml.Unmarshal(b, &tree) != nil {
			return nil, nil, fmt.Errorf("read rules of refinery: %w", err) // as YAML, which it mostly is
		}
		var node yaml.Node
		if err := node.Encode(tree); err != nil {
			return nil, nil, fmt.Errorf("read rules of refinery: %w", err)
		}
		root = setting{node: &node, read: map[*yaml.Node]bool{}}
	}
	r := &refinery{}
	root.get("RulesVersion").text()
	var last setting
	environment := func(name string, s setting) {
		if name == everyEnvironment {
			last = s
			return
		}
		r.sampler(name, s, []*samplingv1.Condition{attribute(&samplingv1.AttributeRule{
			Key: environmentKey, Values: []string{name}, Source: samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE,
		})})
		r.report(s, Approximated, "it is for the traces with %s %q; Refinery goes by the key that they are sent with", environmentKey, name)
	}
	if samplers := root.get("Samplers"); samplers.given() {
		samplers.each(environment)
	} else { // version 1 has the environments beside the settings of all others
		root.each(func(name string, s setting) {
			if s.get("Sampler").given() {
				environment(name, s)
			}
		})
		last = root
	}
	if !last.given() {
		return nil, nil, fmt.Errorf("read rules of refinery: no sampler for %s", everyEnvironment)
	}
	r.sampler("default", last, nil)
	if len(r.set.GetPolicies()) > 0 {
		r.set.Policies[0].Otherwise = false
	}
	set, lines := r.finish(root)
	return set, lines, nil
}

// sampler adds what an environment has: one of the samplers, within the conditions.
func (r *refinery) sampler(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	if kind == "rulesbasedsampler" {
		for _, rule := range settings.get("Rules", "rule").list() {
			r.rule(name, rule, within)
		}
		settings.get("CheckNestedFields").text()
		r.add(s, choice{conditions: within}.policy(r.name(name, "no-rule-matches")), "what no rule matches is kept")
		return
	}
	r.sample(name, s, within)
}

// samplerOf finds the sampler that is set: by its name around its settings, or among them as in version 1.
func samplerOf(s setting) (kind string, settings setting) {
	if named := s.get("Sampler"); named.text() != "" {
		return strings.ToLower(named.text()), s
	}
	s.each(func(key string, below setting) {
		if strings.HasSuffix(strings.ToLower(key), "sampler") && kind == "" {
			kind, settings = strings.ToLower(key), below
		}
	})
	return kind, settings
}

func (r *refinery) add(s setting, p *samplingv1.Policy, note string) {
	p.Otherwise = true
	r.set.Policies = append(r.set.Policies, p)
	if note != "" {
		note = ": " + note
	}
	r.report(s, Translated, "policy %s%s", p.GetName(), note)
}

func (r *refinery) rule(environment string, s setting, within []*samplingv1.Condition) {
	name := s.get("Name").text()
	conditions, ok := r.conditions(s)
	if !ok {
		s.skip()
		return
	}
	conditions = slices.Concat(within, conditions)
	rate, drop := s.get("SampleRate"), s.get("Drop").yes()
	switch below := s.get("Sampler"); {
	case below.given():
		r.sample(environment+"/"+name, below, conditions)
	case drop, rate.given() && rate.number() < 1:
		p := choice{conditions: conditions}.policy(r.name(environment, name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		r.add(s, p, "")
	case !rate.given():
		r.report(s, LeftOut, "neither SampleRate, Drop nor Sampler")
	default:
		r.add(s, oneIn(rate.number(), conditions).policy(r.name(environment, name)), "")
	}
}

func oneIn(rate float64, conditions []*samplingv1.Condition) choice {
	c := choice{conditions: conditions}
	if rate > 1 {
		c.ratio = 1 / rate
	}
	return c
}

// sample adds a policy for a sampler that is no list of rules.
func (r *refinery) sample(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	p, budget := choice{conditions: within}.policy(r.name(name)), &samplingv1.Budget{}
	switch kind {
	case "deterministicsampler":
		r.add(s, oneIn(max(settings.get("SampleRate").number(), 1), within).policy(p.GetName()), "")
		return
	case "dynamicsampler", "emadynamicsampler":
		budget.Target = &samplingv1.Budget_Ratio{Ratio: 1 / max(settings.get("SampleRate", "GoalSampleRate").number(), settings.get("GoalSampleRate").number(), 1)}
	case "emathroughputsampler", "windowedthroughputsampler", "totalthroughputsampler":
		goal := settings.get("GoalThroughputPerSec")
		budget.Target = &samplingv1.Budget_SpansPerSecond{SpansPerSecond: max(goal.number(), 1)}
		if !settings.get("UseClusterSize").yes() {
			r.report(goal, Approximated, "the goal is for all nodes together; Refinery has it for each of its own")
		}
	default:
		r.report(s, LeftOut, "no sampler that is known")
		s.skip()
		return
	}
	budget.Name = p.GetName()
	r.set.Budgets = append(r.set.Budgets, budget)
	p.Share, p.KeyFields = &samplingv1.Policy_Budget{Budget: budget.GetName()}, r.keyFields(settings.get("FieldList"))
	if length := settings.get("UseTraceLength"); length.yes() {
		r.report(length, Approximated, "traces of different length share a key")
	}
	for _, tuning := range []string{
		"AdjustmentInterval", "ClearFrequency", "Weight", "AgeOutValue", "BurstMultiple", "BurstDetectionDelay", "MaxKeys",
		"InitialSampleRate", "UpdateFrequency", "LookbackFrequency", "AddSampleRateKeyToTrace", "AddSampleRateKeyToTraceField",
	} {
		if t := settings.get(tuning); t.given() {
			t.skip()
			r.report(t, LeftOut, "thresholds adapt without it")
		}
	}
	r.add(s, p, "thresholds by key follow the traffic of the whole cluster")
}

// keyFields translates the fields that traces are told apart by.
func (r *refinery) keyFields(s setting) []string {
	var fields []string
	for _, item := range s.list() {
		name, ofRoot := strings.CutPrefix(item.text(), "root.")
		field := "span." + name
		switch name {
		case "service.name", "service_name":
			field = "service"
		case "name":
			field = "operation"
		case "error", "status_code":
			field = "status"
		}
		switch {
		case slices.Contains(fields, field):
		case len(fields) == maxKeyFields:
			r.report(item, LeftOut, "more than %d fields", maxKeyFields)
		default:
			fields = append(fields, field)
			if !ofRoot {
				r.report(item, Approximated, "the value on the root counts; Refinery takes those of all spans")
			}
		}
	}
	return fields
}
