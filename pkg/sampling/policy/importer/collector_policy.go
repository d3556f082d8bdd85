package importer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// defaultHashSalt is the salt of a probabilistic policy that sets none.
const defaultHashSalt = "default-hash-seed"

// parseSelection translates a policy or sub-policy. An unsupported one is reported and selects
// nothing.
func (c *collector) parseSelection(s setting) selection {
	s.get("name").text()
	kind := s.get("type").text()
	switch config := s.get(kind); kind {
	case "always_sample":
		return selection{}
	case "and":
		return c.conjunction(config.get("and_sub_policy"))
	case "not":
		return c.negate(s, c.parseSelection(config.get("not_sub_policy")))
	case "probabilistic":
		ratio := config.get("sampling_percentage").number() / 100
		salt := cmp.Or(config.get("hash_salt").text(), defaultHashSalt)
		if ratio <= 0 || ratio >= 1 {
			return selection{never: ratio <= 0}
		}

		return selection{ratios: map[string]float64{salt: ratio}}
	case "rate_limiting":
		rate := config.get("spans_per_second").integer()
		return c.limit(s, &samplingv1.Budget{Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: rate}}, rate, config.get("burst_capacity").integer())
	case "bytes_limiting":
		rate := config.get("bytes_per_second").integer()
		c.report(s, Approximated, "the size of a trace excludes its resources and scopes, so more traces fit")
		return c.limit(s, &samplingv1.Budget{Target: &samplingv1.Budget_BytesPerSecond{BytesPerSecond: rate}}, rate, config.get("burst_capacity").integer())
	default:
		condition, err := collectorCondition(kind, config)
		if err != nil {
			c.reject(s, "%v", err)
			return selection{never: true}
		}

		return matching(condition)
	}
}

// then applies selection.then and reports its error for s.
func (c *collector) then(s setting, first, next selection) selection {
	both, err := first.then(next)
	if err != nil {
		c.reject(s, "%v", err)
	}
	return both
}

// conjunction combines sub-policies that must all select a trace.
func (c *collector) conjunction(s setting) (joined selection) {
	for _, p := range s.list() {
		joined = c.then(p, joined, c.parseSelection(p))
	}
	return joined
}

func (c *collector) negate(s setting, selected selection) selection {
	if selected.partial() {
		c.reject(s, "a probabilistic policy or rate limit is unsupported within not")
	}
	if len(selected.conditions) == 0 {
		return selection{never: !selected.never}
	}
	return matching(not(allOf(selected.conditions)))
}

// limit selects traces within budget, whose target is rate. A capacity of 0 means twice the rate.
func (c *collector) limit(s setting, budget *samplingv1.Budget, rate, capacity float64) selection {
	if rate <= 0 {
		c.reject(s, "the rate limit must be at least 1 per second, got %v", rate)
		return selection{never: true}
	}

	burstSeconds := cmp.Or(capacity/rate, 2)
	budget.Burst = milliseconds(1000 * burstSeconds)
	c.report(s, Translated, "the limit is that of one Collector and applies to the whole cluster; excess traffic is sampled evenly")
	return selection{limit: budget}
}

// collectorCondition translates a policy type that inspects the trace.
func collectorCondition(kind string, s setting) (*samplingv1.Condition, error) {
	switch kind {
	case "latency":
		// The Collector compares integer milliseconds with an exclusive lower bound.
		rule := &samplingv1.LatencyRule{
			Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE,
			Min:     milliseconds(s.get("threshold_ms").integer() + 1),
		}
		if upper := s.get("upper_threshold_ms").integer(); upper != 0 {
			rule.Max = milliseconds(upper + 1)
		}
		return &samplingv1.Condition{Rule: &samplingv1.Condition_Latency{Latency: rule}}, nil
	case "status_code":
		var codes []samplingv1.StatusCode
		for _, name := range s.get("status_codes").texts() {
			codes = append(codes, samplingv1.StatusCode(samplingv1.StatusCode_value["STATUS_CODE_"+name]))
		}
		if slices.Equal(codes, []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}) {
			return status(codes...), nil
		}
		return inScope(samplingv1.Scope_SCOPE_SPAN, status(codes...)), nil // any span, not the overall trace status
	case "string_attribute", "numeric_attribute", "boolean_attribute":
		return collectorAttribute(kind, s)
	case "span_count":
		return spanCount(s.get("min_spans").integer(), s.get("max_spans").integer()), nil
	case "trace_state":
		values, err := requiredValues(s)
		rule := &samplingv1.TraceStateRule{Key: s.get("key").text(), Values: values}
		return &samplingv1.Condition{Rule: &samplingv1.Condition_TraceState{TraceState: rule}}, err
	case "trace_flags":
		return &samplingv1.Condition{Rule: &samplingv1.Condition_TraceFlags{TraceFlags: &samplingv1.TraceFlagsRule{Flags: 1}}}, nil
	case "ottl_condition":
		rule := &samplingv1.OttlConditionRule{
			Span: s.get("span").texts(), Spanevent: s.get("spanevent").texts(), ErrorMode: strings.ToLower(s.get("error_mode").text()),
		}
		return &samplingv1.Condition{Rule: &samplingv1.Condition_OttlCondition{OttlCondition: rule}}, nil
	}
	return nil, fmt.Errorf("policy type %q is unknown or not allowed here", kind)
}

func collectorAttribute(kind string, s setting) (_ *samplingv1.Condition, err error) {
	rule := &samplingv1.AttributeRule{Key: s.get("key").text(), Invert: s.get("invert_match").isTrue()}
	switch kind {
	case "string_attribute":
		rule.ReadAs = samplingv1.AttributeType_ATTRIBUTE_TYPE_STRING
		rule.Values, err = requiredValues(s)
		if s.get("enabled_regex_matching").isTrue() {
			rule.Values, rule.Patterns = nil, rule.GetValues()
		}
		s.get("cache_max_size").skip()
	case "numeric_attribute":
		rule.ReadAs = samplingv1.AttributeType_ATTRIBUTE_TYPE_INT
		if lower := s.get("min_value").integer(); lower != 0 {
			rule.Min = &lower
		}
		if upper := s.get("max_value").integer(); upper != 0 {
			rule.Max = &upper
		}
		if rule.Min == nil && rule.Max == nil {
			err = errors.New("min_value or max_value must be non-zero")
		}
	default:
		rule.ReadAs, rule.Values = samplingv1.AttributeType_ATTRIBUTE_TYPE_BOOL, []string{strconv.FormatBool(s.get("value").isTrue())}
	}
	return attribute(rule), err
}

// requiredValues rejects empty lists and values, which the Collector treats differently.
func requiredValues(s setting) ([]string, error) {
	values := s.get("values").texts()
	if len(values) == 0 || slices.Contains(values, "") {
		return nil, errors.New("values must list at least one value, and none may be empty")
	}
	return values, nil
}

func spanCount(lower, upper float64) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_SpanCount{SpanCount: &samplingv1.SpanCountRule{
		Min: uint32(max(lower, 0)), Max: uint32(max(upper, 0)),
	}}}
}

func milliseconds(ms float64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms * float64(time.Millisecond)))
}
