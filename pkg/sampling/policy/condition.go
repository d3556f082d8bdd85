package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/otlp"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxKeyBytes   = 256
	maxConditions = 50
	maxDepth      = 8
	maxValues     = 1000
	maxFlags      = 255
)

// predicate evaluates a condition on a trace. In span scope, at is the index of the span.
type predicate func(t *Trace, at int) bool

// scope selects whether a condition applies to a trace or to a single span.
type scope uint8

const (
	traceScope scope = iota
	spanScope
)

// compiler compiles rules to predicates and collects validation errors.
type compiler struct {
	errs   []FieldError
	sawCEL bool // in the current policy
	depth  int
}

func (c *compiler) errorf(path, format string, args ...any) {
	c.errs = append(c.errs, FieldError{path, fmt.Sprintf(format, args...)})
}

// rule compiles the "rule" oneof, which Policy and Condition define identically.
func (c *compiler) rule(path string, m proto.Message, sc scope) predicate {
	name, rule := ruleOf(m)
	if rule == nil {
		c.errorf(path, "rule is missing or unknown")
		return nil
	}

	path += "." + name
	switch r := rule.(type) {
	case *samplingv1.StatusRule:
		return c.status(path+".codes", r.GetCodes(), sc)
	case *samplingv1.LatencyRule:
		return c.latency(path, r, sc)
	case *samplingv1.AttributeRule:
		return c.attribute(path, r, sc)
	case *samplingv1.SpanCountRule:
		return c.spanCount(path, r)
	case *samplingv1.TraceStateRule:
		return c.traceState(path, r, sc)
	case *samplingv1.TraceFlagsRule:
		return c.traceFlags(path, r.GetFlags(), sc)
	case *samplingv1.SpanRule:
		return c.span(path, r, sc)
	case *samplingv1.RootRule:
		if sc == spanScope {
			return func(t *Trace, at int) bool { return t.Spans.Root() == at }
		}
		return func(t *Trace, _ int) bool { return t.Spans.Root() >= 0 }
	case *samplingv1.ConditionList:
		return c.list(path, name, r, sc)
	case *samplingv1.ExpressionRule:
		c.sawCEL = true
		c.errorf(path+".cel", `CEL is no longer supported; replace expression with ottl_condition: {span: ['span.attributes["key"] == "value"']}`)
	case *samplingv1.OttlConditionRule:
		return c.ottlCondition(path, r, sc)
	}
	return func(*Trace, int) bool { return true } // always and probabilistic
}

// ruleOf returns the name and value of the "rule" oneof, or nil if it is unset.
func ruleOf(m proto.Message) (string, proto.Message) {
	r := m.ProtoReflect()
	field := r.WhichOneof(r.Descriptor().Oneofs().ByName("rule"))
	if field == nil {
		return "", nil
	}
	return string(field.Name()), r.Get(field).Message().Interface()
}

// anySpan adapts a span predicate to a scope. In trace scope, any span may satisfy it.
func anySpan(sc scope, passes predicate) predicate {
	if sc == spanScope {
		return passes
	}
	return func(t *Trace, _ int) bool {
		for i := range t.Spans.Len() {
			if passes(t, i) {
				return true
			}
		}
		return false
	}
}

func (c *compiler) list(path, kind string, r *samplingv1.ConditionList, sc scope) predicate {
	if n := len(r.GetConditions()); n < 1 || n > maxConditions {
		c.errorf(path+".conditions", "%d conditions, want 1 to %d", n, maxConditions)
		return nil
	}
	if c.depth++; c.depth > maxDepth {
		c.errorf(path, "nested deeper than %d", maxDepth)
		return nil
	}
	defer func() { c.depth-- }()

	within := sc
	switch r.GetScope() {
	case samplingv1.Scope_SCOPE_UNSPECIFIED:
	case samplingv1.Scope_SCOPE_TRACE:
		within = traceScope
	case samplingv1.Scope_SCOPE_SPAN, samplingv1.Scope_SCOPE_ROOT:
		within = spanScope
	default:
		c.errorf(path+".scope", "%v, want TRACE, SPAN or ROOT", r.GetScope())
	}

	predicates := make([]predicate, len(r.GetConditions()))
	for i, condition := range r.GetConditions() {
		predicates[i] = c.rule(fmt.Sprintf("%s.conditions[%d]", path, i), condition, within)
	}

	matches := combine(kind, predicates)
	switch r.GetScope() {
	case samplingv1.Scope_SCOPE_SPAN:
		return anySpan(traceScope, matches)
	case samplingv1.Scope_SCOPE_ROOT:
		return func(t *Trace, _ int) bool {
			root := t.Spans.Root()
			return root >= 0 && matches(t, root)
		}
	}
	return matches
}

// combine implements all_of, any_of and none_of.
func combine(kind string, predicates []predicate) predicate {
	stop := kind != "all_of" // the result that short-circuits
	return func(t *Trace, at int) bool {
		for _, matches := range predicates {
			if matches(t, at) == stop {
				return kind == "any_of"
			}
		}
		return kind != "any_of"
	}
}

func (c *compiler) status(path string, codes []samplingv1.StatusCode, sc scope) predicate {
	if len(codes) == 0 {
		c.errorf(path, "must not be empty")
	}
	var wanted [otlp.StatusError + 1]bool
	for i, code := range codes {
		if code < samplingv1.StatusCode_STATUS_CODE_UNSET || code > samplingv1.StatusCode_STATUS_CODE_ERROR {
			c.errorf(fmt.Sprintf("%s[%d]", path, i), "%v, want UNSET, OK or ERROR", code)
			continue
		}

		wanted[code-1] = true
	}
	if sc == spanScope {
		return func(t *Trace, at int) bool {
			_, s := t.Spans.At(at)
			return wanted[worse(0, s.Status)]
		}
	}
	return func(t *Trace, _ int) bool { return wanted[worse(0, t.Status)] }
}

func (c *compiler) latency(path string, r *samplingv1.LatencyRule, sc scope) predicate {
	lowest, highest := c.duration(path+".min", r.GetMin()), time.Duration(1<<63-1)
	if lowest <= 0 {
		c.errorf(path+".min", "%v, want more than 0s", lowest)
	}
	if r.GetMax() != nil {
		if highest = c.duration(path+".max", r.GetMax()); highest <= lowest {
			c.errorf(path+".max", "%v, want more than min (%v)", highest, lowest)
		}
	}

	inRange := func(d time.Duration) bool { return d >= lowest && (d < highest || r.GetMax() == nil) }
	if sc == spanScope {
		return func(t *Trace, at int) bool {
			_, s := t.Spans.At(at)
			return inRange(elapsed(s.Start, s.End))
		}
	}

	switch r.GetMeasure() {
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_UNSPECIFIED, samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT:
		return func(t *Trace, _ int) bool { return inRange(t.Root) }
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE:
		return func(t *Trace, _ int) bool { return inRange(t.Range) }
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH:
		// The range bounds the critical path and is cheaper, so check it first.
		return func(t *Trace, _ int) bool { return t.Range >= lowest && inRange(t.Spans.CriticalPath()) }
	}
	c.errorf(path+".measure", "%v, want ROOT, RANGE or CRITICAL_PATH", r.GetMeasure())
	return nil
}

// duration validates d. Nil is 0.
func (c *compiler) duration(path string, d *durationpb.Duration) time.Duration {
	if d != nil && d.CheckValid() != nil {
		c.errorf(path, "%d s and %d ns, want a valid duration", d.GetSeconds(), d.GetNanos())
	}
	return d.AsDuration()
}

func (c *compiler) spanCount(path string, r *samplingv1.SpanCountRule) predicate {
	lowest, highest := int(r.GetMin()), int(r.GetMax())
	if highest != 0 && highest < lowest {
		c.errorf(path+".max", "%d, want at least min (%d), or 0", highest, lowest)
	}
	return func(t *Trace, _ int) bool { return t.Count >= lowest && (highest == 0 || t.Count <= highest) }
}

func (c *compiler) traceState(path string, r *samplingv1.TraceStateRule, sc scope) predicate {
	c.checkKey(path+".key", r.GetKey())
	c.checkValues(path+".values", r.GetValues())
	key, values := r.GetKey(), r.GetValues()
	return anySpan(sc, func(t *Trace, at int) bool {
		v, s := t.Spans.At(at)
		if s.TraceState.Len == 0 {
			return false
		}

		for member := range strings.SplitSeq(v.Text(s.TraceState), ",") {
			k, value, _ := strings.Cut(strings.TrimSpace(member), "=")
			if k != key {
				continue
			}
			if len(values) == 0 || slices.Contains(values, value) {
				return true
			}
		}

		return false
	})
}

func (c *compiler) traceFlags(path string, flags uint32, sc scope) predicate {
	if flags < 1 || flags > maxFlags {
		c.errorf(path+".flags", "%d, want 1 to %d", flags, maxFlags)
	}
	return anySpan(sc, func(t *Trace, at int) bool {
		_, s := t.Spans.At(at)
		return s.Flags&flags == flags
	})
}

func (c *compiler) span(path string, r *samplingv1.SpanRule, sc scope) predicate {
	service, operation, kind := r.GetService(), r.GetOperation(), uint8(min(r.GetKind(), maxFlags))
	if service == "" && operation == "" && kind == 0 {
		c.errorf(path, "service, operation or kind is required")
	}

	if kind > otlp.KindConsumer {
		c.errorf(path+".kind", "%d, want 1 to %d", r.GetKind(), otlp.KindConsumer)
	}

	return anySpan(sc, func(t *Trace, at int) bool {
		if service != "" && !isService(t.Spans, at, service) {
			return false
		}

		if operation == "" && kind == 0 {
			return true
		}

		v, s := t.Spans.At(at)
		if kind != 0 && s.Kind != kind {
			return false
		}
		return operation == "" || string(v.BytesOf(s.Name)) == operation
	})
}

func (c *compiler) checkKey(path, key string) {
	if n := len(key); n < 1 || n > maxKeyBytes {
		c.errorf(path, "%d bytes, want 1 to %d", n, maxKeyBytes)
	}
}

func (c *compiler) checkValues(path string, values []string) {
	if n := len(values); n > maxValues {
		c.errorf(path, "%d values, want at most %d", n, maxValues)
	}
}
