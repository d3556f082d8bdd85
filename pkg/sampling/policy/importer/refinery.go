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
	// defaultEnvironment names Refinery's fallback sampler.
	defaultEnvironment = "__default__"
	// environmentKey is the resource attribute that identifies the environment.
	environmentKey = "deployment.environment.name"
	maxKeyFields   = 8
)

// refinery translates rules files as of Refinery 3. The first matching rule wins there, so every
// policy after the first sets Otherwise.
type refinery struct{ builder }

// Refinery translates a Refinery rules file in YAML, JSON or TOML. It returns an error for other
// input.
func Refinery(b []byte) (*samplingv1.PolicySet, []ReportEntry, error) {
	root, err := parse(b)
	if err != nil {
		var tree map[string]any
		if toml.Unmarshal(b, &tree) != nil {
			return nil, nil, fmt.Errorf("read Refinery rules: %w", err) // report the error for YAML, the usual format
		}
		var node yaml.Node
		if err := node.Encode(tree); err != nil {
			return nil, nil, fmt.Errorf("read Refinery rules: %w", err)
		}
		root = setting{node: &node, read: map[*yaml.Node]bool{}}
	}
	r := &refinery{}
	root.get("RulesVersion").text()
	var last setting
	environment := func(name string, s setting) {
		if name == defaultEnvironment {
			last = s
			return
		}
		r.sampler(name, s, []*samplingv1.Condition{attribute(&samplingv1.AttributeRule{
			Key: environmentKey, Values: []string{name}, Source: samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE,
		})})
		r.report(s, Approximated, "matches traces with %s %q, whereas Refinery selects the environment by API key", environmentKey, name)
	}
	if samplers := root.get("Samplers"); samplers.exists() {
		samplers.each(environment)
	} else { // version 1 lists environments next to the default settings
		root.each(func(name string, s setting) {
			if s.get("Sampler").exists() {
				environment(name, s)
			}
		})
		last = root
	}
	if !last.exists() {
		return nil, nil, fmt.Errorf("read Refinery rules: no sampler for %s", defaultEnvironment)
	}
	r.sampler("default", last, nil)
	if len(r.set.GetPolicies()) > 0 {
		r.set.Policies[0].Otherwise = false
	}
	set, lines := r.finish(root)
	return set, lines, nil
}

// sampler translates the sampler of an environment, restricted by the conditions within.
func (r *refinery) sampler(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	if kind == "rulesbasedsampler" {
		for _, rule := range settings.get("Rules", "rule").list() {
			r.rule(name, rule, within)
		}
		settings.get("CheckNestedFields").text()
		r.add(s, selection{conditions: within}.policy(r.name(name, "no-rule-matches")), "keeps traces that match no rule")
		return
	}
	r.sample(name, s, within)
}

// samplerOf returns the sampler's type and settings. The type is the enclosing key, or the Sampler
// field in version 1.
func samplerOf(s setting) (kind string, settings setting) {
	if named := s.get("Sampler"); named.text() != "" {
		return strings.ToLower(named.text()), s
	}
	s.each(func(key string, child setting) {
		if strings.HasSuffix(strings.ToLower(key), "sampler") && kind == "" {
			kind, settings = strings.ToLower(key), child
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
	rate, drop := s.get("SampleRate"), s.get("Drop").isTrue()
	switch child := s.get("Sampler"); {
	case child.exists():
		r.sample(environment+"/"+name, child, conditions)
	case drop, rate.exists() && rate.number() < 1:
		p := selection{conditions: conditions}.policy(r.name(environment, name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		r.add(s, p, "")
	case !rate.exists():
		r.report(s, Skipped, "one of SampleRate, Drop or Sampler is required")
	default:
		r.add(s, oneIn(rate.number(), conditions).policy(r.name(environment, name)), "")
	}
}

func oneIn(rate float64, conditions []*samplingv1.Condition) selection {
	c := selection{conditions: conditions}
	if rate > 1 {
		c.ratio = 1 / rate
	}
	return c
}

// sample translates any sampler other than RulesBasedSampler.
func (r *refinery) sample(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	p, budget := selection{conditions: within}.policy(r.name(name)), &samplingv1.Budget{}
	switch kind {
	case "deterministicsampler":
		r.add(s, oneIn(max(settings.get("SampleRate").number(), 1), within).policy(p.GetName()), "")
		return
	case "dynamicsampler", "emadynamicsampler":
		budget.Target = &samplingv1.Budget_Ratio{Ratio: 1 / max(settings.get("SampleRate", "GoalSampleRate").number(), settings.get("GoalSampleRate").number(), 1)}
	case "emathroughputsampler", "windowedthroughputsampler", "totalthroughputsampler":
		goal := settings.get("GoalThroughputPerSec")
		budget.Target = &samplingv1.Budget_SpansPerSecond{SpansPerSecond: max(goal.number(), 1)}
		if !settings.get("UseClusterSize").isTrue() {
			r.report(goal, Approximated, "the goal is cluster-wide, whereas Refinery applies it per node")
		}
	default:
		r.report(s, Skipped, "unknown sampler")
		s.skip()
		return
	}
	budget.Name = p.GetName()
	r.set.Budgets = append(r.set.Budgets, budget)
	p.Share, p.KeyFields = &samplingv1.Policy_Budget{Budget: budget.GetName()}, r.keyFields(settings.get("FieldList"))
	if length := settings.get("UseTraceLength"); length.isTrue() {
		r.report(length, Approximated, "trace length is not part of the key")
	}
	for _, tuning := range []string{
		"AdjustmentInterval", "ClearFrequency", "Weight", "AgeOutValue", "BurstMultiple", "BurstDetectionDelay", "MaxKeys",
		"InitialSampleRate", "UpdateFrequency", "LookbackFrequency", "AddSampleRateKeyToTrace", "AddSampleRateKeyToTraceField",
	} {
		if t := settings.get(tuning); t.exists() {
			t.skip()
			r.report(t, Skipped, "adaptive thresholds do not need this setting")
		}
	}
	r.add(s, p, "per-key thresholds adapt to cluster-wide traffic")
}

// keyFields translates a FieldList.
func (r *refinery) keyFields(s setting) []string {
	var fields []string
	for _, item := range s.list() {
		name, onRoot := strings.CutPrefix(item.text(), "root.")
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
			r.report(item, Skipped, "more than %d fields", maxKeyFields)
		default:
			fields = append(fields, field)
			if !onRoot {
				r.report(item, Approximated, "uses the root span's value, whereas Refinery uses the values of all spans")
			}
		}
	}
	return fields
}
