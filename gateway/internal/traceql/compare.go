package traceql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// compare parses the right-hand side of a comparison.
func (p *parser) compare(f field, op string) condition {
	p.accept("")
	at := p.rest
	want := p.literal()
	if p.err != nil {
		return condition{}
	}
	_, matches := compareValues(f.sample(), want)
	value, isWord := want.(keyword)
	switch {
	case f.isIntrinsic && want != nil && !matches, isWord && (keywords[value] != f.key || !f.isIntrinsic):
		p.fail(at, "%v is not a valid value for %s", want, f.name)
	case op == "=~" || op == "!~":
		text, isText := want.(string)
		anchored, err := regexp.Compile("^(?:" + text + ")$")
		if !isText || err != nil {
			p.fail(at, "want a regular expression in quotes")
		}
		return condition{match: f.matcher(func(got any) bool {
			text, isText := got.(string)
			return isText && anchored.MatchString(text) == (op == "=~")
		})}
	case want == nil && op != "=" && op != "!=":
		p.fail(at, "nil can only be compared with = or !=")
	case want == nil:
		return condition{match: func(s *lookup.Span) bool { return (f.get(s) == nil) == (op == "=") }}
	}
	c := condition{match: f.matcher(func(got any) bool {
		order, comparable := compareValues(got, want)
		return comparable && holds(op, order)
	})}
	if f.isIntrinsic && f.key == "trace:id" && op == "=" {
		c.trace, _ = want.(string)
	}
	if need := pushdown(f, op, want); need != nil {
		c.prefilter = append(c.prefilter, need)
	}
	return c
}

// matcher returns a span predicate that applies test to the field. Any event or link may match.
func (f field) matcher(test func(any) bool) func(*lookup.Span) bool {
	return func(s *lookup.Span) bool {
		got := f.get(s)
		if all, ok := got.(multiValue); ok {
			return slices.ContainsFunc(all, test)
		}
		return test(got)
	}
}

// compareValues compares a and b and reports whether their types are comparable.
func compareValues(a, b any) (int, bool) {
	switch a := a.(type) {
	case string:
		b, same := b.(string)
		return cmp.Compare(a, b), same
	case keyword:
		b, same := b.(keyword)
		return cmp.Compare(a, b), same
	case bool:
		b, same := b.(bool)
		if a == b {
			return 0, same
		}
		return 1, same
	case int64:
		if b, same := b.(int64); same {
			return cmp.Compare(a, b), true
		}
		b, same := b.(float64)
		return cmp.Compare(float64(a), b), same
	case float64:
		if b, same := b.(int64); same {
			return cmp.Compare(a, float64(b)), true
		}
		b, same := b.(float64)
		return cmp.Compare(a, b), same
	}
	return 0, false
}

func holds(op string, order int) bool {
	switch op {
	case "=":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}

// pushdown returns the equivalent assembly filter, or nil. Assembly compares attributes as text, so
// among numbers only small integers qualify: they format like the equal float.
func pushdown(f field, op string, want any) func(*assemblyv1.SearchTracesRequest) {
	length, isNumber := want.(int64)
	text, isText := want.(string)
	_, isFloat := want.(float64)
	lower, upper := op == ">" || op == ">=" || op == "=", op == "<" || op == "<=" || op == "="
	switch {
	case f.isIntrinsic && (f.key == "duration" || f.key == "traceDuration") && isNumber && length > 0 && lower:
		return func(r *assemblyv1.SearchTracesRequest) {
			r.MinDuration = durationpb.New(max(r.GetMinDuration().AsDuration(), time.Duration(length)))
		}
	case f.isIntrinsic && f.key == "traceDuration" && isNumber && length > 0 && upper:
		return func(r *assemblyv1.SearchTracesRequest) { r.MaxDuration = durationpb.New(time.Duration(length)) }
	case op != "=" || want == "":
		return nil
	case f.name == "resource.service.name" && isText:
		return func(r *assemblyv1.SearchTracesRequest) { r.Service = text }
	case f.isIntrinsic && f.key == "name":
		return func(r *assemblyv1.SearchTracesRequest) { r.Operation = text }
	case want == keyword("error"):
		return func(r *assemblyv1.SearchTracesRequest) { r.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR }
	case !f.indexed, isNumber && (length >= 1e6 || length <= -1e6), isFloat:
		return nil
	}
	return func(r *assemblyv1.SearchTracesRequest) {
		r.Attribute = append(r.Attribute, fmt.Sprintf("%s=%v", f.key, want))
	}
}
