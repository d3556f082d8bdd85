package importer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// processorType is the type of the processor in a configuration of the Collector.
const processorType = "tail_sampling"

// collector translates the processor tail_sampling, as of release 0.165.
type collector struct{ draft }

// Collector translates the tail_sampling processors of a configuration of the Collector, or the settings of one alone, in
// YAML. The error is for what is neither.
func Collector(b []byte) (*samplingv1.PolicySet, []Line, error) {
	root, err := parse(b)
	if err != nil {
		return nil, nil, fmt.Errorf("read configuration of the collector: %w", err)
	}
	var found []setting
	look := func(key string, s setting) {
		if kind, _, _ := strings.Cut(key, "/"); kind == processorType {
			found = append(found, s)
		}
	}
	root.get("processors").each(look)
	root.each(look)
	if root.get("policies").given() {
		found = append(found, root)
	}
	if len(found) == 0 {
		return nil, nil, fmt.Errorf("read configuration of the collector: no processor %s", processorType)
	}
	c := &collector{}
	for _, processor := range found {
		for _, p := range processor.get("policies").list() {
			c.policy(p)
		}
	}
	// Of a whole configuration, only these processors are reported on.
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
		whole, ok := c.every(s.get("drop").get("drop_sub_policy"))
		if ok && whole.part() {
			c.report(s, LeftOut, "it drops a part of what it selects; what is kept has to be said instead")
			ok = false
		}
		if !ok {
			s.skip()
			return
		}
		p := whole.policy(c.name(name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		c.add(s, p)
		return
	}
	chosen, ok := c.choose(s)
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

// composite shares one budget among its policies, in their order.
func (c *collector) composite(name string, s setting) {
	all := s.get("composite")
	budget := &samplingv1.Budget{
		Name:   c.name(name),
		Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: all.get("max_total_spans_per_second").number()},
	}
	c.set.Budgets = append(c.set.Budgets, budget)
	below := all.get("composite_sub_policy").list()
	order := all.get("policy_order").texts()
	rank := func(p setting) int {
		if i := slices.Index(order, p.get("name").text()); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortStableFunc(below, func(a, b setting) int { return rank(a) - rank(b) })
	weights := map[string]float64{}
	for _, a := range all.get("rate_allocation").list() {
		weights[a.get("policy").text()] = a.get("percent").number()
	}
	for _, p := range below {
		chosen, ok := c.choose(p)
		if ok && chosen.part() {
			c.report(p, LeftOut, "a share or limit of its own within that of %s", name)
			ok = false
		}
		if !ok {
			p.skip()
			continue
		}
		part := chosen.policy(c.name(name, p.get("name").text()))
		part.Share, part.Weight = &samplingv1.Policy_Budget{Budget: budget.GetName()}, weights[p.get("name").text()]
		if part.Weight <= 0 {
			part.Weight = 100 / float64(len(below))
		}
		c.add(p, part)
	}
	c.report(all, Approximated, "what one of its policies does not use, the others get; a trace is never too large for it")
}

// every joins policies that all have to choose a trace.
func (c *collector) every(s setting) (choice, bool) {
	var joined choice
	for _, p := range s.list() {
		one, ok := c.choose(p)
		if !ok {
			return choice{}, false
		}
		joined.conditions = append(joined.conditions, one.conditions...)
		if one.part() && joined.part() {
			c.report(p, LeftOut, "a second share or limit in one policy")
			return choice{}, false
		}
		if one.part() {
			joined.ratio, joined.limit = one.ratio, one.limit
		}
	}
	return joined, true
}

// choose reads a policy or a part of one. It is false, and reported, if it cannot be said.
func (c *collector) choose(s setting) (choice, bool) {
	s.get("name").text()
	kind := s.get("type").text()
	of := s.get(kind)
	switch kind {
	case "always_sample":
		return choice{}, true
	case "and":
		return c.every(of.get("and_sub_policy"))
	case "not":
		one, ok := c.choose(of.get("not_sub_policy"))
		if !ok {
			return one, false
		}
		if one.part() || len(one.conditions) == 0 {
			c.report(s, LeftOut, "the opposite of a share, a limit or everything")
			return choice{}, false
		}
		return choice{conditions: []*samplingv1.Condition{not(all(one.conditions))}}, true
	case "probabilistic":
		return c.probabilistic(of)
	case "rate_limiting", "bytes_limiting":
		return c.limit(kind, of)
	case "ottl_condition":
		condition, err := ottl(of.get("span").texts(), of.get("spanevent").texts())
		if err != nil {
			c.report(s, LeftOut, "%v", err)
			return choice{}, false
		}
		of.get("error_mode").text()
		return choice{conditions: []*samplingv1.Condition{condition}}, true
	}
	condition := c.condition(kind, of)
	if condition == nil {
		c.report(s, LeftOut, "type %q is not known, or lacks its settings", kind)
		return choice{}, false
	}
	return choice{conditions: []*samplingv1.Condition{condition}}, true
}

func (c *collector) probabilistic(s setting) (choice, bool) {
	percent := s.get("sampling_percentage").number()
	if percent <= 0 {
		c.report(s, LeftOut, "it keeps nothing")
		return choice{}, false
	}
	if salt := s.get("hash_salt"); salt.text() != "" {
		c.report(salt, Approximated, "the randomness of the trace decides, as everywhere in OpenTelemetry: the same share, of other traces")
	}
	if percent >= 100 {
		return choice{}, true
	}
	return choice{ratio: percent / 100}, true
}

func (c *collector) limit(kind string, s setting) (choice, bool) {
	limit := &samplingv1.Budget{}
	if kind == "bytes_limiting" {
		limit.Target = &samplingv1.Budget_BytesPerSecond{BytesPerSecond: s.get("bytes_per_second").number()}
	} else {
		limit.Target = &samplingv1.Budget_SpansPerSecond{SpansPerSecond: s.get("spans_per_second").number()}
	}
	s.get("burst_capacity").text()
	c.report(s, Approximated, "a limit for all nodes together, spread evenly over the traces instead of taking the first; bursts are of 10 s")
	return choice{limit: limit}, true
}

// condition reads the types that look at the trace; nil if it is none.
func (c *collector) condition(kind string, s setting) *samplingv1.Condition {
	if !s.given() && kind != "trace_flags" {
		return nil
	}
	switch kind {
	case "latency":
		// The Collector compares whole milliseconds, and its lower bound is not part of the range.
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
		return of(samplingv1.Scope_SCOPE_SPAN, status(codes...)) // some span, though others may be worse
	case "string_attribute":
		rule := &samplingv1.AttributeRule{Key: s.get("key").text(), Invert: s.get("invert_match").yes()}
		if values := s.get("values").texts(); s.get("enabled_regex_matching").yes() {
			rule.Patterns = values
		} else {
			rule.Values = values
		}
		s.get("cache_max_size").text()
		return attribute(rule)
	case "numeric_attribute":
		rule := &samplingv1.AttributeRule{Key: s.get("key").text(), Invert: s.get("invert_match").yes()}
		if least := s.get("min_value").number(); least != 0 {
			rule.Min = bound(least)
		}
		if most := s.get("max_value").number(); most != 0 {
			rule.Max = bound(most)
		}
		return attribute(rule)
	case "boolean_attribute":
		return attribute(&samplingv1.AttributeRule{
			Key: s.get("key").text(), Values: []string{fmt.Sprint(s.get("value").yes())}, Invert: s.get("invert_match").yes(),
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

func spanCount(least, most float64) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_SpanCount{SpanCount: &samplingv1.SpanCountRule{
		Min: uint32(max(least, 0)), Max: uint32(max(most, 0)),
	}}}
}

func milliseconds(ms float64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms * float64(time.Millisecond)))
}
