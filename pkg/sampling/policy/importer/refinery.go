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

// Refinery translates a Refinery rules file in YAML, JSON or TOML. The error lists every
// unsupported setting.
func Refinery(b []byte) (*samplingv1.PolicySet, Report, error) {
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
		root = setting{node: &node, read: map[*yaml.Node]string{}}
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
	for i, p := range r.set.GetPolicies() {
		p.Otherwise = i > 0
	}
	return r.finish(root)
}

// sampler translates the sampler of an environment, restricted by the conditions within.
func (r *refinery) sampler(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	if kind == "rulesbasedsampler" {
		for _, rule := range settings.get("Rules", "rule").list() {
			r.rule(name, rule, within)
		}
		if nested := settings.get("CheckNestedFields"); nested.isTrue() {
			r.reject(nested, "policies cannot look up fields within JSON values")
		}
		r.add(s, selection{conditions: within}.policy(r.name(name, "no-rule-matches")), nil)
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

func (r *refinery) rule(environment string, s setting, within []*samplingv1.Condition) {
	name := s.get("Name").text()
	conditions, ok := r.conditions(s)
	if !ok {
		s.skip()
		return
	}
	conditions = slices.Concat(within, conditions)
	rate, drop := s.get("SampleRate"), s.get("Drop").isTrue()
	rate.integer() // Sampler and Drop take precedence
	switch child := s.get("Sampler"); {
	case child.exists():
		r.sample(environment+"/"+name, child, conditions)
	case drop, rate.exists() && rate.number() < 1:
		p := selection{conditions: conditions}.policy(r.name(environment, name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		r.add(s, p, nil)
	case !rate.exists():
		r.report(s, Unsupported, "one of SampleRate, Drop or Sampler is required")
	default:
		r.add(s, oneIn(rate.number(), conditions).policy(r.name(environment, name)), nil)
	}
}

func oneIn(rate float64, conditions []*samplingv1.Condition) selection {
	c := selection{conditions: conditions}
	if rate > 1 {
		c.ratios = map[string]float64{"": 1 / rate}
	}
	return c
}

// sample translates any sampler other than RulesBasedSampler.
func (r *refinery) sample(name string, s setting, within []*samplingv1.Condition) {
	kind, settings := samplerOf(s)
	p, budget := selection{conditions: within}.policy(r.name(name)), &samplingv1.Budget{}
	switch kind {
	case "deterministicsampler":
		r.add(s, oneIn(max(settings.get("SampleRate").number(), 1), within).policy(p.GetName()), nil)
		return
	case "dynamicsampler", "emadynamicsampler":
		budget.Target = &samplingv1.Budget_Ratio{Ratio: 1 / settings.get("GoalSampleRate", "SampleRate").number()}
	case "emathroughputsampler", "windowedthroughputsampler", "totalthroughputsampler":
		goal := settings.get("GoalThroughputPerSec")
		budget.Target = &samplingv1.Budget_SpansPerSecond{SpansPerSecond: goal.number()}
		if !settings.get("UseClusterSize").isTrue() {
			r.report(goal, Translated, "the goal is that of one Refinery node and applies to the whole cluster")
		}
	default:
		r.reject(s, "unknown sampler %q", kind)
		return
	}
	p.KeyFields = r.keyFields(settings.get("FieldList"))
	if length := settings.get("UseTraceLength"); length.isTrue() {
		r.report(length, Approximated, "trace length is not part of the key")
	}
	r.ignore(settings, "adaptive thresholds do not need this setting",
		"AdjustmentInterval", "ClearFrequency", "Weight", "AgeOutValue", "BurstMultiple", "BurstDetectionDelay", "MaxKeys",
		"InitialSampleRate", "UpdateFrequency", "LookbackFrequency", "AddSampleRateKeyToTrace", "AddSampleRateKeyToTraceField",
	)
	r.add(s, p, budget)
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
			r.report(item, Approximated, "only the first %d fields are used", maxKeyFields)
		default:
			fields = append(fields, field)
			if !onRoot {
				r.report(item, Approximated, "uses the root span's value, whereas Refinery uses the values of all spans")
			}
		}
	}
	return fields
}
