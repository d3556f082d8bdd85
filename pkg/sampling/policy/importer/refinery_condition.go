package importer

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// conditions translates the conditions of a rule. In trace scope, each may match a different span.
func (r *refinery) conditions(s setting) ([]*samplingv1.Condition, bool) {
	var spanConditions, traceConditions []*samplingv1.Condition
	scope := cmp.Or(s.get("Scope").text(), "trace")
	sameSpan := scope == "span"
	if !sameSpan && scope != "trace" {
		r.reject(s.get("Scope"), "must be span or trace, got %q", scope)
	}
	for _, item := range s.get("Conditions", "condition").list() {
		operator := strings.ToLower(item.get("Operator").text())
		if operator == "has-root-span" {
			if sameSpan {
				r.reject(item, "has-root-span requires trace scope")
			}
			root := &samplingv1.Condition{Rule: &samplingv1.Condition_Root{Root: &samplingv1.RootRule{}}}
			if !item.get("Value").isTrue() {
				root = not(root)
			}
			traceConditions = append(traceConditions, root)
			continue
		}
		datatype := item.get("Datatype").text()
		var alternatives []*samplingv1.Condition
		names := append(item.get("Field").texts(), item.get("Fields").texts()...)
		for _, name := range names {
			field, onRoot := strings.CutPrefix(name, "root.")
			c := fieldCondition(field, operator, datatype, item.get("Value"))
			if c == nil {
				r.report(item, Unsupported, "unsupported field %q with operator %q and datatype %q", name, operator, datatype)
				return nil, false
			}
			if field == "?.NUM_DESCENDANTS" {
				r.report(item, Approximated, "counts only spans, whereas Refinery also counts span events and links")
			}
			if onRoot && operator == "not-exists" { // also true without a root
				c = not(inScope(samplingv1.Scope_SCOPE_ROOT, not(c)))
			} else if onRoot {
				c = inScope(samplingv1.Scope_SCOPE_ROOT, c)
			}
			alternatives = append(alternatives, c)
		}
		if len(alternatives) == 0 {
			r.report(item, Unsupported, "Field or Fields is required")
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
func fieldCondition(field, operator, datatype string, value setting) *samplingv1.Condition {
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
			return nil // the field is absent, not false, on other spans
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
	switch operator {
	case "=", "!=", "<", "<=", ">", ">=":
		return comparison(field, operator, datatype, value)
	case "in", "not-in", "matches":
		if len(value.list()) == 0 {
			return nil
		}
	}
	return attributeCondition(field, operator, value)
}

// comparison translates a comparison with an attribute. Without a datatype, Refinery compares only
// values of the same type.
func comparison(key, operator, datatype string, value setting) *samplingv1.Condition {
	if !value.exists() || value.node.Kind != yaml.ScalarNode {
		return nil
	}
	equality := operator == "=" || operator == "!="
	switch datatype {
	case "int", "float":
		value.number()
		return attributeCondition(key, operator, value)
	case "string":
		if equality {
			return attributeCondition(key, operator, value)
		}
	case "":
		types, literal := "string", strconv.Quote(value.text())
		switch value.node.ShortTag() {
		case "!!int", "!!float":
			types, literal = "int, double", strconv.FormatFloat(value.number(), 'f', -1, 64)
		case "!!bool":
			types, literal = "bool", strconv.FormatBool(value.isTrue())
		}
		if operator == "=" {
			operator = "=="
		}
		return expression(fmt.Sprintf("[%[1]q in span.attributes ? span.attributes[%[1]q] : span.resource[%[1]q]].exists(v, type(v) in [%[2]s] && v %[3]s %[4]s)",
			key, types, operator, literal))
	}
	return nil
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
		return allOf([]*samplingv1.Condition{spanCount(n, 0), not(spanCount(n+1, 0))})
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
	literal := func() string { return regexp.QuoteMeta(value.text()) }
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
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{"^" + literal()}})
	case "contains":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{literal()}})
	case "does-not-contain":
		return presentAndNot(&samplingv1.AttributeRule{Key: key, Patterns: []string{literal()}})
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
