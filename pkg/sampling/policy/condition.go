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

// test tells whether a condition holds of a trace; in the scope of a span, of its span at.
type test func(t *Trace, at int) bool

// scope is what a condition is compiled for.
type scope uint8

const (
	wholeTrace scope = iota
	oneSpan
)

// compiler turns rules into tests and notes what is wrong with them.
type compiler struct {
	faults   []Fault
	language *language // made for the first expression
	depth    int
}

func (c *compiler) fault(path, format string, args ...any) {
	c.faults = append(c.faults, Fault{path, fmt.Sprintf(format, args...)})
}

// rule compiles the member that is set of the oneof "rule" of a Policy or a Condition, which have the same ones.
func (c *compiler) rule(path string, m proto.Message, in scope) test {
	name, rule := ruleOf(m)
	if rule == nil {
		c.fault(path, "no rule that is known, want one")
		return nil
	}
	path += "." + name
	switch r := rule.(type) {
	case *samplingv1.StatusRule:
		return c.status(path+".codes", r.GetCodes(), in)
	case *samplingv1.LatencyRule:
		return c.latency(path, r, in)
	case *samplingv1.AttributeRule:
		return c.attribute(path, r, in)
	case *samplingv1.SpanCountRule:
		return c.spanCount(path, r)
	case *samplingv1.TraceStateRule:
		return c.traceState(path, r, in)
	case *samplingv1.TraceFlagsRule:
		return c.traceFlags(path, r.GetFlags(), in)
	case *samplingv1.SpanRule:
		return c.span(path, r, in)
	case *samplingv1.RootRule:
		if in == oneSpan {
			return func(t *Trace, at int) bool { return t.Spans.Root() == at }
		}
		return func(t *Trace, _ int) bool { return t.Spans.Root() >= 0 }
	case *samplingv1.ConditionList:
		return c.list(path, name, r, in)
	case *samplingv1.ExpressionRule:
		return c.expression(path+".cel", r.GetCel(), in)
	}
	return func(*Trace, int) bool { return true } // always and probabilistic
}

// ruleOf gives the member of the oneof "rule" that is set, with its name; nil without.
func ruleOf(m proto.Message) (string, proto.Message) {
	r := m.ProtoReflect()
	field := r.WhichOneof(r.Descriptor().Oneofs().ByName("rule"))
	if field == nil {
		return "", nil
	}
	return string(field.Name()), r.Get(field).Message().Interface()
}

// some makes of a test of a span one that fits the scope: in that of the trace, some span has to pass.
func some(in scope, passes test) test {
	if in == oneSpan {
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

func (c *compiler) list(path, kind string, r *samplingv1.ConditionList, in scope) test {
	if n := len(r.GetConditions()); n < 1 || n > maxConditions {
		c.fault(path+".conditions", "%d conditions, want 1 to %d", n, maxConditions)
		return nil
	}
	if c.depth++; c.depth > maxDepth {
		c.fault(path, "nested deeper than %d", maxDepth)
		return nil
	}
	defer func() { c.depth-- }()
	within := in
	switch r.GetScope() {
	case samplingv1.Scope_SCOPE_UNSPECIFIED:
	case samplingv1.Scope_SCOPE_TRACE:
		within = wholeTrace
	case samplingv1.Scope_SCOPE_SPAN, samplingv1.Scope_SCOPE_ROOT:
		within = oneSpan
	default:
		c.fault(path+".scope", "%v, want TRACE, SPAN or ROOT", r.GetScope())
	}
	tests := make([]test, len(r.GetConditions()))
	for i, condition := range r.GetConditions() {
		tests[i] = c.rule(fmt.Sprintf("%s.conditions[%d]", path, i), condition, within)
	}
	holds := join(kind, tests)
	switch r.GetScope() {
	case samplingv1.Scope_SCOPE_SPAN:
		return some(wholeTrace, holds)
	case samplingv1.Scope_SCOPE_ROOT:
		return func(t *Trace, _ int) bool {
			root := t.Spans.Root()
			return root >= 0 && holds(t, root)
		}
	}
	return holds
}

// join makes one test of several.
func join(kind string, tests []test) test {
	stop := kind != "all_of" // what ends the search: a condition that holds, or one that does not
	return func(t *Trace, at int) bool {
		for _, holds := range tests {
			if holds(t, at) == stop {
				return kind == "any_of"
			}
		}
		return kind != "any_of"
	}
}

func (c *compiler) status(path string, codes []samplingv1.StatusCode, in scope) test {
	if len(codes) == 0 {
		c.fault(path, "none, want at least one")
	}
	var wanted [otlp.StatusError + 1]bool
	for i, code := range codes {
		if code < samplingv1.StatusCode_STATUS_CODE_UNSET || code > samplingv1.StatusCode_STATUS_CODE_ERROR {
			c.fault(fmt.Sprintf("%s[%d]", path, i), "%v, want UNSET, OK or ERROR", code)
			continue
		}
		wanted[code-1] = true
	}
	if in == oneSpan {
		return func(t *Trace, at int) bool {
			_, s := t.Spans.At(at)
			return wanted[worse(0, s.Status)]
		}
	}
	return func(t *Trace, _ int) bool { return wanted[worse(0, t.Status)] }
}

func (c *compiler) latency(path string, r *samplingv1.LatencyRule, in scope) test {
	lowest, highest := c.duration(path+".min", r.GetMin()), time.Duration(1<<63-1)
	if lowest <= 0 {
		c.fault(path+".min", "%v, want more than 0s", lowest)
	}
	if r.GetMax() != nil {
		if highest = c.duration(path+".max", r.GetMax()); highest <= lowest {
			c.fault(path+".max", "%v, want more than min, which is %v", highest, lowest)
		}
	}
	fits := func(d time.Duration) bool { return d >= lowest && (d < highest || r.GetMax() == nil) }
	if in == oneSpan {
		return func(t *Trace, at int) bool {
			_, s := t.Spans.At(at)
			return fits(length(s.Start, s.End))
		}
	}
	switch r.GetMeasure() {
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_UNSPECIFIED, samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT:
		return func(t *Trace, _ int) bool { return fits(t.Root) }
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE:
		return func(t *Trace, _ int) bool { return fits(t.Range) }
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH:
		// No path is longer than the range, so the path is looked for only where it can matter.
		return func(t *Trace, _ int) bool { return t.Range >= lowest && fits(t.Spans.CriticalPath()) }
	}
	c.fault(path+".measure", "%v, want ROOT, RANGE or CRITICAL_PATH", r.GetMeasure())
	return nil
}

// duration reads one; none is 0.
func (c *compiler) duration(path string, d *durationpb.Duration) time.Duration {
	if d != nil && d.CheckValid() != nil {
		c.fault(path, "%d s and %d ns, want a valid duration", d.GetSeconds(), d.GetNanos())
	}
	return d.AsDuration()
}

func (c *compiler) spanCount(path string, r *samplingv1.SpanCountRule) test {
	lowest, highest := int(r.GetMin()), int(r.GetMax())
	if highest != 0 && highest < lowest {
		c.fault(path+".max", "%d, want at least min, which is %d, or 0", highest, lowest)
	}
	return func(t *Trace, _ int) bool { return t.Count >= lowest && (highest == 0 || t.Count <= highest) }
}

func (c *compiler) traceState(path string, r *samplingv1.TraceStateRule, in scope) test {
	c.size(path+".key", r.GetKey())
	c.values(path+".values", r.GetValues())
	key, values := r.GetKey(), r.GetValues()
	return some(in, func(t *Trace, at int) bool {
		v, s := t.Spans.At(at)
		if s.State.Len == 0 {
			return false
		}
		for member := range strings.SplitSeq(v.Text(s.State), ",") {
			if k, value, _ := strings.Cut(strings.TrimSpace(member), "="); k == key && (len(values) == 0 || slices.Contains(values, value)) {
				return true
			}
		}
		return false
	})
}

func (c *compiler) traceFlags(path string, flags uint32, in scope) test {
	if flags < 1 || flags > maxFlags {
		c.fault(path+".flags", "%d, want 1 to %d", flags, maxFlags)
	}
	return some(in, func(t *Trace, at int) bool {
		_, s := t.Spans.At(at)
		return s.Flags&flags == flags
	})
}

func (c *compiler) span(path string, r *samplingv1.SpanRule, in scope) test {
	service, operation, kind := r.GetService(), r.GetOperation(), uint8(min(r.GetKind(), maxFlags))
	if service == "" && operation == "" && kind == 0 {
		c.fault(path, "neither service, operation nor kind, want at least one")
	}
	if kind > otlp.KindConsumer {
		c.fault(path+".kind", "%d, want 1 to %d", r.GetKind(), otlp.KindConsumer)
	}
	return some(in, func(t *Trace, at int) bool {
		if service != "" && t.Spans.Service(at) != service {
			return false
		}
		if operation == "" && kind == 0 {
			return true
		}
		v, s := t.Spans.At(at)
		return (kind == 0 || s.Kind == kind) && (operation == "" || string(v.BytesOf(s.Name)) == operation)
	})
}

func (c *compiler) size(path, key string) {
	if n := len(key); n < 1 || n > maxKeyBytes {
		c.fault(path, "%d bytes, want 1 to %d", n, maxKeyBytes)
	}
}

func (c *compiler) values(path string, values []string) {
	if n := len(values); n > maxValues {
		c.fault(path, "%d values, want at most %d", n, maxValues)
	}
}
