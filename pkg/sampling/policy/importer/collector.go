package importer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const processorType = "tail_sampling"

// collector translates the tail_sampling processor as of Collector v0.165.
type collector struct{ builder }

// Collector translates the tail_sampling processors in an OpenTelemetry Collector YAML
// configuration, or the settings of a single such processor. It returns an error for other input.
func Collector(b []byte) (*samplingv1.PolicySet, []ReportEntry, error) {
	root, err := parse(b)
	if err != nil {
		return nil, nil, fmt.Errorf("read Collector configuration: %w", err)
	}
	var found []setting
	collect := func(key string, s setting) {
		if kind, _, _ := strings.Cut(key, "/"); kind == processorType {
			found = append(found, s)
		}
	}
	root.get("processors").each(collect)
	root.each(collect)
	if root.get("policies").exists() {
		found = append(found, root)
	}
	if len(found) == 0 {
		return nil, nil, fmt.Errorf("read Collector configuration: no processor %s", processorType)
	}
	c := &collector{}
	for _, processor := range found {
		for _, p := range processor.get("policies").list() {
			c.policy(p)
		}
	}
	// Exclude the rest of the configuration from the report.
	root.each(func(_ string, s setting) {
		if !slices.ContainsFunc(found, func(p setting) bool { return strings.HasPrefix(p.path+".", s.path+".") || p.node == root.node }) {
			s.skip()
		}
	})
	root.get("processors").each(func(key string, s setting) {
		if kind, _, _ := strings.Cut(key, "/"); kind != processorType {
			s.skip()
		}
	})
	set, lines := c.finish(root)
	return set, lines, nil
}

func (c *collector) policy(s setting) {
	name := s.get("name").text()
	switch s.get("type").text() {
	case "composite":
		c.composite(name, s)
		return
	case "drop":
		sel, ok := c.conjunction(s.get("drop").get("drop_sub_policy"))
		if ok && sel.partial() {
			c.report(s, Skipped, "dropping only a fraction of matching traces is unsupported; use a policy that keeps the rest")
			ok = false
		}
		if !ok {
			s.skip()
			return
		}
		p := sel.policy(c.name(name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		c.add(s, p)
		return
	}
	chosen, ok := c.parseSelection(s)
	if !ok {
		s.skip()
		return
	}
	p := chosen.policy(c.name(name))
	if chosen.limit != nil {
		chosen.limit.Name = p.GetName()
		c.set.Budgets = append(c.set.Budgets, chosen.limit)
		p.Share = &samplingv1.Policy_Budget{Budget: p.GetName()}
	}
	c.add(s, p)
}

func (c *collector) add(s setting, p *samplingv1.Policy) {
	c.report(s, Translated, "policy %s", p.GetName())
	c.set.Policies = append(c.set.Policies, p)
}

// composite translates ordered sub-policies that share one budget.
func (c *collector) composite(name string, s setting) {
	all := s.get("composite")
	budget := &samplingv1.Budget{
		Name:   c.name(name),
		Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: all.get("max_total_spans_per_second").number()},
	}
	c.set.Budgets = append(c.set.Budgets, budget)
	subPolicies := all.get("composite_sub_policy").list()
	order := all.get("policy_order").texts()
	rank := func(p setting) int {
		if i := slices.Index(order, p.get("name").text()); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortStableFunc(subPolicies, func(a, b setting) int { return rank(a) - rank(b) })
	weights := map[string]float64{}
	for _, a := range all.get("rate_allocation").list() {
		weights[a.get("policy").text()] = a.get("percent").number()
	}
	for _, p := range subPolicies {
		chosen, ok := c.parseSelection(p)
		if ok && chosen.partial() {
			c.report(p, Skipped, "a nested ratio or rate limit is unsupported in composite policy %s", name)
			ok = false
		}
		if !ok {
			p.skip()
			continue
		}
		part := chosen.policy(c.name(name, p.get("name").text()))
		part.Share, part.Weight = &samplingv1.Policy_Budget{Budget: budget.GetName()}, weights[p.get("name").text()]
		if part.Weight <= 0 {
			part.Weight = 100 / float64(len(subPolicies))
		}
		c.add(p, part)
	}
	c.report(all, Approximated, "unused budget is shared among the sub-policies, and no trace is too large to be kept")
}

// conjunction combines sub-policies that must all select a trace.
func (c *collector) conjunction(s setting) (selection, bool) {
	var joined selection
	for _, p := range s.list() {
		one, ok := c.parseSelection(p)
		if !ok {
			return selection{}, false
		}
		joined.conditions = append(joined.conditions, one.conditions...)
		if one.partial() && joined.partial() {
			c.report(p, Skipped, "a policy can have only one ratio or rate limit")
			return selection{}, false
		}
		if one.partial() {
			joined.ratio, joined.limit = one.ratio, one.limit
		}
	}
	return joined, true
}

// parseSelection translates a policy or sub-policy. If it is unsupported, parseSelection adds a
// report entry and returns false.
func (c *collector) parseSelection(s setting) (selection, bool) {
	s.get("name").text()
	kind := s.get("type").text()
	config := s.get(kind)
	switch kind {
	case "always_sample":
		return selection{}, true
	case "and":
		return c.conjunction(config.get("and_sub_policy"))
	case "not":
		one, ok := c.parseSelection(config.get("not_sub_policy"))
		if !ok {
			return one, false
		}
		if one.partial() || len(one.conditions) == 0 {
			c.report(s, Skipped, "cannot negate a ratio, a rate limit or always_sample")
			return selection{}, false
		}
		return selection{conditions: []*samplingv1.Condition{not(allOf(one.conditions))}}, true
	case "probabilistic":
		return c.probabilistic(config)
	case "rate_limiting", "bytes_limiting":
		return c.limit(kind, config)
	case "ottl_condition":
		condition, err := ottl(config.get("span").texts(), config.get("spanevent").texts())
		if err != nil {
			c.report(s, Skipped, "%v", err)
			return selection{}, false
		}
		config.get("error_mode").text()
		return selection{conditions: []*samplingv1.Condition{condition}}, true
	}
	condition := c.condition(kind, config)
	if condition == nil {
		c.report(s, Skipped, "unknown type %q, or its settings are missing", kind)
		return selection{}, false
	}
	return selection{conditions: []*samplingv1.Condition{condition}}, true
}

func (c *collector) probabilistic(s setting) (selection, bool) {
	percent := s.get("sampling_percentage").number()
	if percent <= 0 {
		c.report(s, Skipped, "the policy keeps no traces")
		return selection{}, false
	}
	if salt := s.get("hash_salt"); salt.text() != "" {
		c.report(salt, Approximated, "OpenTelemetry trace randomness replaces the salted hash: the ratio is the same, but different traces are kept")
	}
	if percent >= 100 {
		return selection{}, true
	}
	return selection{ratio: percent / 100}, true
}

func (c *collector) limit(kind string, s setting) (selection, bool) {
	limit := &samplingv1.Budget{}
	if kind == "bytes_limiting" {
		limit.Target = &samplingv1.Budget_BytesPerSecond{BytesPerSecond: s.get("bytes_per_second").number()}
	} else {
		limit.Target = &samplingv1.Budget_SpansPerSecond{SpansPerSecond: s.get("spans_per_second").number()}
	}
	s.get("burst_capacity").text()
	c.report(s, Approximated, "the limit is cluster-wide, samples evenly instead of keeping the first traces, and allows 10s bursts")
	return selection{limit: limit}, true
}

// condition translates a policy type that inspects the trace. It returns nil for other types.
func (c *collector) condition(kind string, s setting) *samplingv1.Condition {
	if !s.exists() && kind != "trace_flags" {
		return nil
	}
	switch kind {
	case "latency":
		// The Collector compares integer milliseconds with an exclusive lower bound.
		rule := &samplingv1.LatencyRule{
			Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE,
			Min:     milliseconds(s.get("threshold_ms").number() + 1),
		}
		if upper := s.get("upper_threshold_ms").number(); upper > 0 {
			rule.Max = milliseconds(upper + 1)
		}
		return &samplingv1.Condition{Rule: &samplingv1.Condition_Latency{Latency: rule}}
	case "status_code":
		var codes []samplingv1.StatusCode
		for _, name := range s.get("status_codes").texts() {
			codes = append(codes, samplingv1.StatusCode(samplingv1.StatusCode_value["STATUS_CODE_"+strings.ToUpper(name)]))
		}
		if slices.Equal(codes, []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}) {
			return status(codes...)
		}
		return inScope(samplingv1.Scope_SCOPE_SPAN, status(codes...)) // any span, not the overall trace status
	case "string_attribute":
		rule := &samplingv1.AttributeRule{Key: s.get("key").text(), Invert: s.get("invert_match").isTrue()}
		if values := s.get("values").texts(); s.get("enabled_regex_matching").isTrue() {
			rule.Patterns = values
		} else {
			rule.Values = values
		}
		s.get("cache_max_size").text()
		return attribute(rule)
	case "numeric_attribute":
		rule := &samplingv1.AttributeRule{Key: s.get("key").text(), Invert: s.get("invert_match").isTrue()}
		if lower := s.get("min_value").number(); lower != 0 {
			rule.Min = floatPtr(lower)
		}
		if upper := s.get("max_value").number(); upper != 0 {
			rule.Max = floatPtr(upper)
		}
		return attribute(rule)
	case "boolean_attribute":
		return attribute(&samplingv1.AttributeRule{
			Key: s.get("key").text(), Values: []string{fmt.Sprint(s.get("value").isTrue())}, Invert: s.get("invert_match").isTrue(),
		})
	case "span_count":
		return spanCount(s.get("min_spans").number(), s.get("max_spans").number())
	case "trace_state":
		return &samplingv1.Condition{Rule: &samplingv1.Condition_TraceState{TraceState: &samplingv1.TraceStateRule{
			Key: s.get("key").text(), Values: s.get("values").texts(),
		}}}
	case "trace_flags":
		return &samplingv1.Condition{Rule: &samplingv1.Condition_TraceFlags{TraceFlags: &samplingv1.TraceFlagsRule{Flags: 1}}}
	}
	return nil
}

func spanCount(lower, upper float64) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_SpanCount{SpanCount: &samplingv1.SpanCountRule{
		Min: uint32(max(lower, 0)), Max: uint32(max(upper, 0)),
	}}}
}

func milliseconds(ms float64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms * float64(time.Millisecond)))
}
