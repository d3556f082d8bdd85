package importer

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// conditions translates the conditions of a rule. In trace scope, each may match a different span.
func (r *refinery) conditions(s setting) ([]*samplingv1.Condition, bool) {
	var spanConditions, traceConditions []*samplingv1.Condition
	sameSpan := strings.EqualFold(s.get("Scope").text(), "span")
	for _, item := range s.get("Conditions", "condition").list() {
		operator := strings.ToLower(item.get("Operator").text())
		if operator == "has-root-span" {
			root := &samplingv1.Condition{Rule: &samplingv1.Condition_Root{Root: &samplingv1.RootRule{}}}
			if !item.get("Value").isTrue() {
				root = not(root)
			}
			traceConditions = append(traceConditions, root)
			continue
		}
		item.get("Datatype").text() // ignored: values are compared by their actual type
		var alternatives []*samplingv1.Condition
		names := append(item.get("Field").texts(), item.get("Fields").texts()...)
		for _, name := range names {
			field, onRoot := strings.CutPrefix(name, "root.")
			c := fieldCondition(field, operator, item.get("Value"))
			if c == nil {
				r.report(item, Skipped, "unsupported field %q with operator %q", name, operator)
				return nil, false
			}
			if onRoot {
				c = inScope(samplingv1.Scope_SCOPE_ROOT, c)
			}
			alternatives = append(alternatives, c)
		}
		if len(alternatives) == 0 {
			r.report(item, Skipped, "Field or Fields is required")
			return nil, false
		}
		if len(alternatives) > 1 {
			r.report(item, Approximated, "any of the fields may match, not only the first one present")
		}
		if c := anyOf(alternatives...); sameSpan {
			spanConditions = append(spanConditions, c)
		} else {
			traceConditions = append(traceConditions, onAnySpan(c))
		}
	}
	if len(spanConditions) > 0 {
		traceConditions = append(traceConditions, inScope(samplingv1.Scope_SCOPE_SPAN, spanConditions...))
	}
	return traceConditions, true
}

// onAnySpan wraps c in span scope, unless that would not change its meaning.
func onAnySpan(c *samplingv1.Condition) *samplingv1.Condition {
	if r := c.GetAttribute(); r != nil && !r.GetInvert() || c.GetSpanCount() != nil || c.GetAllOf().GetScope() == samplingv1.Scope_SCOPE_ROOT {
		return c
	}
	return inScope(samplingv1.Scope_SCOPE_SPAN, c)
}

// fieldCondition translates a condition on a span field. It returns nil if unsupported.
func fieldCondition(field, operator string, value setting) *samplingv1.Condition {
	switch field {
	case "?.NUM_DESCENDANTS":
		return countCondition(operator, value.number())
	case "duration_ms":
		return durationCondition(operator, value.number())
	case "trace.parent_id":
		root := &samplingv1.Condition{Rule: &samplingv1.Condition_Root{Root: &samplingv1.RootRule{}}}
		return present(operator, not(root), root)
	case "error":
		failed := status(samplingv1.StatusCode_STATUS_CODE_ERROR)
		if operator == "=" || operator == "!=" {
			if yes := value.isTrue(); yes == (operator == "=") {
				return failed
			}
			return not(failed)
		}
		return present(operator, failed, not(failed))
	case "status_code":
		if n := value.number(); operator == "=" && n >= 0 && n <= 2 {
			return status(samplingv1.StatusCode(n) + 1)
		}
		return nil
	case "name":
		return textCondition("span.name", operator, value)
	case "span.kind":
		return textCondition("span.kind", operator, value)
	case "status_message":
		return textCondition("span.status_message", operator, value)
	}
	if strings.HasPrefix(field, "?.") || strings.HasPrefix(field, "meta.") || strings.HasPrefix(field, "trace.") {
		return nil
	}
	return attributeCondition(field, operator, value)
}

func present(operator string, is, isNot *samplingv1.Condition) *samplingv1.Condition {
	switch operator {
	case "exists":
		return is
	case "not-exists":
		return isNot
	}
	return nil
}

func countCondition(operator string, n float64) *samplingv1.Condition {
	switch operator {
	case "=":
		return spanCount(n, n)
	case ">=":
		return spanCount(n, 0)
	case ">":
		return spanCount(n+1, 0)
	case "<=":
		return not(spanCount(n+1, 0))
	case "<":
		return not(spanCount(n, 0))
	}
	return nil
}

func durationCondition(operator string, ms float64) *samplingv1.Condition {
	atLeast := func(more time.Duration) *samplingv1.Condition {
		return &samplingv1.Condition{Rule: &samplingv1.Condition_Latency{Latency: &samplingv1.LatencyRule{
			Min: durationpb.New(time.Duration(ms*float64(time.Millisecond)) + more),
		}}}
	}
	switch operator {
	case ">=":
		return atLeast(0)
	case ">":
		return atLeast(1)
	case "<":
		return not(atLeast(0))
	case "<=":
		return not(atLeast(1))
	}
	return nil
}

// textCondition translates a comparison with an intrinsic string field.
func textCondition(operandExpr, operator string, value setting) *samplingv1.Condition {
	quoted := make([]string, 0, 1)
	for _, v := range value.texts() {
		quoted = append(quoted, strconv.Quote(v))
	}
	list := strings.Join(quoted, ", ")
	switch operator {
	case "=":
		return expression(operandExpr + " == " + list)
	case "!=":
		return expression(operandExpr + " != " + list)
	case "starts-with":
		return expression(operandExpr + ".startsWith(" + list + ")")
	case "contains":
		return expression(operandExpr + ".contains(" + list + ")")
	case "does-not-contain":
		return expression("!" + operandExpr + ".contains(" + list + ")")
	case "matches":
		return expression(operandExpr + ".matches(" + list + ")")
	case "in":
		return expression(operandExpr + " in [" + list + "]")
	case "not-in":
		return expression("!(" + operandExpr + " in [" + list + "])")
	}
	return nil
}

func attributeCondition(key, operator string, value setting) *samplingv1.Condition {
	present := attribute(&samplingv1.AttributeRule{Key: key})
	presentAndNot := func(r *samplingv1.AttributeRule) *samplingv1.Condition {
		r.Invert = true
		return inScope(samplingv1.Scope_SCOPE_UNSPECIFIED, present, attribute(r))
	}
	text := regexp.QuoteMeta(value.text())
	switch operator {
	case "exists":
		return present
	case "not-exists":
		return attribute(&samplingv1.AttributeRule{Key: key, Invert: true})
	case "=", "in":
		return attribute(&samplingv1.AttributeRule{Key: key, Values: value.texts()})
	case "not-in":
		return attribute(&samplingv1.AttributeRule{Key: key, Values: value.texts(), Invert: true})
	case "!=":
		return presentAndNot(&samplingv1.AttributeRule{Key: key, Values: value.texts()})
	case "starts-with":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{"^" + text}})
	case "contains":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{text}})
	case "does-not-contain":
		return presentAndNot(&samplingv1.AttributeRule{Key: key, Patterns: []string{text}})
	case "matches":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: value.texts()})
	}
	n, err := strconv.ParseFloat(value.text(), 64)
	if err != nil {
		return nil
	}
	switch operator {
	case ">=":
		return attribute(&samplingv1.AttributeRule{Key: key, Min: floatPtr(n)})
	case ">":
		return attribute(&samplingv1.AttributeRule{Key: key, Min: floatPtr(math.Nextafter(n, math.Inf(1)))})
	case "<=":
		return attribute(&samplingv1.AttributeRule{Key: key, Max: floatPtr(n)})
	case "<":
		return attribute(&samplingv1.AttributeRule{Key: key, Max: floatPtr(math.Nextafter(n, math.Inf(-1)))})
	}
	return nil
}
