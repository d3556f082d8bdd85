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

// conditions reads those of a rule. In the scope of a trace each may be met by another span.
func (r *refinery) conditions(s setting) ([]*samplingv1.Condition, bool) {
	var ofSpan, ofTrace []*samplingv1.Condition
	together := strings.EqualFold(s.get("Scope").text(), "span")
	for _, item := range s.get("Conditions", "condition").list() {
		operator := strings.ToLower(item.get("Operator").text())
		if operator == "has-root-span" {
			root := &samplingv1.Condition{Rule: &samplingv1.Condition_Root{Root: &samplingv1.RootRule{}}}
			if !item.get("Value").yes() {
				root = not(root)
			}
			ofTrace = append(ofTrace, root)
			continue
		}
		item.get("Datatype").text() // values are compared as the numbers or texts that they are
		var either []*samplingv1.Condition
		names := append(item.get("Field").texts(), item.get("Fields").texts()...)
		for _, name := range names {
			field, ofRoot := strings.CutPrefix(name, "root.")
			c := fieldCondition(field, operator, item.get("Value"))
			if c == nil {
				r.report(item, LeftOut, "field %q with operator %q", name, operator)
				return nil, false
			}
			if ofRoot {
				c = of(samplingv1.Scope_SCOPE_ROOT, c)
			}
			either = append(either, c)
		}
		if len(either) == 0 {
			r.report(item, LeftOut, "no field")
			return nil, false
		}
		if len(either) > 1 {
			r.report(item, Approximated, "any of the fields may meet it, not only the first that is there")
		}
		if c := anyOf(either...); together {
			ofSpan = append(ofSpan, c)
		} else {
			ofTrace = append(ofTrace, bySomeSpan(c))
		}
	}
	if len(ofSpan) > 0 {
		ofTrace = append(ofTrace, of(samplingv1.Scope_SCOPE_SPAN, ofSpan...))
	}
	return ofTrace, true
}

// bySomeSpan has some span meet the condition, which an attribute that is looked for means anyway.
func bySomeSpan(c *samplingv1.Condition) *samplingv1.Condition {
	if r := c.GetAttribute(); r != nil && !r.GetInvert() || c.GetSpanCount() != nil || c.GetAllOf().GetScope() == samplingv1.Scope_SCOPE_ROOT {
		return c
	}
	return of(samplingv1.Scope_SCOPE_SPAN, c)
}

// fieldCondition translates one for a span; nil if it cannot be said.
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
			if yes := value.yes(); yes == (operator == "=") {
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
	least := func(more time.Duration) *samplingv1.Condition {
		return &samplingv1.Condition{Rule: &samplingv1.Condition_Latency{Latency: &samplingv1.LatencyRule{
			Min: durationpb.New(time.Duration(ms*float64(time.Millisecond)) + more),
		}}}
	}
	switch operator {
	case ">=":
		return least(0)
	case ">":
		return least(1)
	case "<":
		return not(least(0))
	case "<=":
		return not(least(1))
	}
	return nil
}

// textCondition compares a text of the span itself, which is always there.
func textCondition(what, operator string, value setting) *samplingv1.Condition {
	quoted := make([]string, 0, 1)
	for _, v := range value.texts() {
		quoted = append(quoted, strconv.Quote(v))
	}
	list := strings.Join(quoted, ", ")
	switch operator {
	case "=":
		return expression(what + " == " + list)
	case "!=":
		return expression(what + " != " + list)
	case "starts-with":
		return expression(what + ".startsWith(" + list + ")")
	case "contains":
		return expression(what + ".contains(" + list + ")")
	case "does-not-contain":
		return expression("!" + what + ".contains(" + list + ")")
	case "matches":
		return expression(what + ".matches(" + list + ")")
	case "in":
		return expression(what + " in [" + list + "]")
	case "not-in":
		return expression("!(" + what + " in [" + list + "])")
	}
	return nil
}

func attributeCondition(key, operator string, value setting) *samplingv1.Condition {
	there := attribute(&samplingv1.AttributeRule{Key: key})
	but := func(r *samplingv1.AttributeRule) *samplingv1.Condition {
		r.Invert = true
		return of(samplingv1.Scope_SCOPE_UNSPECIFIED, there, attribute(r))
	}
	text := regexp.QuoteMeta(value.text())
	switch operator {
	case "exists":
		return there
	case "not-exists":
		return attribute(&samplingv1.AttributeRule{Key: key, Invert: true})
	case "=", "in":
		return attribute(&samplingv1.AttributeRule{Key: key, Values: value.texts()})
	case "not-in":
		return attribute(&samplingv1.AttributeRule{Key: key, Values: value.texts(), Invert: true})
	case "!=":
		return but(&samplingv1.AttributeRule{Key: key, Values: value.texts()})
	case "starts-with":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{"^" + text}})
	case "contains":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: []string{text}})
	case "does-not-contain":
		return but(&samplingv1.AttributeRule{Key: key, Patterns: []string{text}})
	case "matches":
		return attribute(&samplingv1.AttributeRule{Key: key, Patterns: value.texts()})
	}
	n, err := strconv.ParseFloat(value.text(), 64)
	if err != nil {
		return nil
	}
	switch operator {
	case ">=":
		return attribute(&samplingv1.AttributeRule{Key: key, Min: bound(n)})
	case ">":
		return attribute(&samplingv1.AttributeRule{Key: key, Min: bound(math.Nextafter(n, math.Inf(1)))})
	case "<=":
		return attribute(&samplingv1.AttributeRule{Key: key, Max: bound(n)})
	case "<":
		return attribute(&samplingv1.AttributeRule{Key: key, Max: bound(math.Nextafter(n, math.Inf(-1)))})
	}
	return nil
}
