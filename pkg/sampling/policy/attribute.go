package policy

import (
	"fmt"
	"math"
	"regexp"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxPatterns     = 20
	maxPatternBytes = 1024
	// maxNumberLen exceeds the length of any formatted bool, integer or double.
	maxNumberLen = 32
)

// attributeMatcher is a compiled AttributeRule.
type attributeMatcher struct {
	key      string
	source   samplingv1.AttributeSource
	readAs   samplingv1.AttributeType
	values   map[string]struct{}
	patterns []*regexp.Regexp
	// min and max apply if numeric is set.
	min, max float64
	numeric  bool
}

func (c *compiler) attribute(path string, r *samplingv1.AttributeRule, sc scope) predicate {
	c.checkKey(path+".key", r.GetKey())
	c.checkValues(path+".values", r.GetValues())
	a := &attributeMatcher{key: r.GetKey(), source: r.GetSource(), readAs: r.GetReadAs(), min: math.Inf(-1), max: math.Inf(1), numeric: r.Min != nil || r.Max != nil}
	for _, v := range r.GetValues() {
		if a.values == nil {
			a.values = make(map[string]struct{}, len(r.GetValues()))
		}

		a.values[v] = struct{}{}
	}
	c.patterns(path+".patterns", a, r.GetPatterns())
	if r.Min != nil {
		a.min = r.GetMin()
	}
	if r.Max != nil {
		a.max = r.GetMax()
	}
	if !(a.min <= a.max) { // also rejects NaN
		c.errorf(path+".max", "%v, want at least min (%v)", a.max, a.min)
	}
	if _, known := samplingv1.AttributeSource_name[int32(a.source)]; !known {
		c.errorf(path+".source", "%v, want SPAN, RESOURCE, SCOPE, EVENT or LINK", a.source)
	}
	if _, known := samplingv1.AttributeType_name[int32(a.readAs)]; !known {
		c.errorf(path+".read_as", "%v, want STRING, INT or BOOL", a.readAs)
	}

	found := a.matchTrace
	if sc == spanScope {
		found = func(t *Trace, at int) bool {
			v, s := t.Spans.At(at)
			return a.matchSpan(v, s) || a.matchResource(v, s)
		}
	}
	if r.GetInvert() {
		return func(t *Trace, at int) bool { return !found(t, at) }
	}
	return found
}

func (c *compiler) patterns(path string, a *attributeMatcher, patterns []string) {
	if n := len(patterns); n > maxPatterns {
		c.errorf(path, "%d expressions, want at most %d", n, maxPatterns)
		return
	}

	for i, p := range patterns {
		at := fmt.Sprintf("%s[%d]", path, i)
		if n := len(p); n < 1 || n > maxPatternBytes {
			c.errorf(at, "%d bytes, want 1 to %d", n, maxPatternBytes)
			continue
		}

		re, err := regexp.Compile(p)
		if err != nil {
			c.errorf(at, "%v", err)
			continue
		}

		a.patterns = append(a.patterns, re)
	}
}

// matchTrace checks every span. A resource shared by adjacent spans is checked once.
func (a *attributeMatcher) matchTrace(t *Trace, _ int) bool {
	var last *otlp.Traces
	resource := int32(-1)
	for i := range t.Spans.Len() {
		v, s := t.Spans.At(i)
		if a.matchSpan(v, s) {
			return true
		}
		if v != last || s.Resource != resource {
			last, resource = v, s.Resource
			if a.matchResource(v, s) {
				return true
			}
		}
	}
	return false
}

func (a *attributeMatcher) matchResource(v *otlp.Traces, s *otlp.Span) bool {
	if a.source != samplingv1.AttributeSource_ATTRIBUTE_SOURCE_UNSPECIFIED && a.source != samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE {
		return false
	}

	value, ok := v.ResourceAttr(s.Resource, a.key)
	return ok && a.matchValue(value)
}

// matchSpan checks all attribute sources except the resource.
func (a *attributeMatcher) matchSpan(v *otlp.Traces, s *otlp.Span) bool {
	switch a.source {
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_UNSPECIFIED, samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SPAN:
		value, ok := v.SpanAttr(s, a.key)
		if ok && a.readAs == samplingv1.AttributeType_ATTRIBUTE_TYPE_STRING {
			ok = len(a.text(nil, value)) > 0
		}
		return ok && a.matchValue(value)
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SCOPE:
		value, ok := v.ScopeAttr(s.Scope, a.key)
		return ok && a.matchValue(value)
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT:
		for e := range v.Events(s) {
			if value, ok := v.EventOrLinkAttr(e, a.key); ok && a.matchValue(value) {
				return true
			}
		}
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_LINK:
		for l := range v.Links(s) {
			if value, ok := v.EventOrLinkAttr(l, a.key); ok && a.matchValue(value) {
				return true
			}
		}
	}
	return false
}

// matchValue reports whether v satisfies the rule. A rule without constraints accepts any value.
func (a *attributeMatcher) matchValue(v otlp.Value) bool {
	if a.values == nil && a.patterns == nil && !a.numeric {
		return true
	}
	var buf [maxNumberLen]byte
	text := a.text(buf[:0], v)
	if _, ok := a.values[string(text)]; ok {
		return true
	}
	if a.numeric {
		if f, ok := a.number(v, text); ok && f >= a.min && f <= a.max {
			return true
		}
	}
	return a.matchPatterns(v)
}

// matchPatterns formats v again, because passing matchValue's buffer to regexp would make it escape
// to the heap.
func (a *attributeMatcher) matchPatterns(v otlp.Value) bool {
	if len(a.patterns) == 0 {
		return false
	}

	text := a.text(nil, v)
	for _, p := range a.patterns {
		if p.Match(text) {
			return true
		}
	}
	return false
}

// replacement returns the zero value that is read instead of v if v has the wrong type.
func (a *attributeMatcher) replacement(v otlp.Value) (zero string, replaced bool) {
	switch a.readAs {
	case samplingv1.AttributeType_ATTRIBUTE_TYPE_STRING:
		return "", v.Kind() != otlp.ValueString
	case samplingv1.AttributeType_ATTRIBUTE_TYPE_INT:
		return "0", v.Kind() != otlp.ValueInt
	case samplingv1.AttributeType_ATTRIBUTE_TYPE_BOOL:
		return "false", v.Kind() != otlp.ValueBool
	}
	return "", false
}

// text is like appendText but honors readAs.
func (a *attributeMatcher) text(dst []byte, v otlp.Value) []byte {
	if zero, replaced := a.replacement(v); replaced {
		return append(dst, zero...)
	}
	return appendText(dst, v)
}

// number returns the value of a number or numeric string. SDKs send status codes in both forms.
func (a *attributeMatcher) number(v otlp.Value, text []byte) (float64, bool) {
	if zero, replaced := a.replacement(v); replaced {
		return 0, zero == "0"
	}
	if f, ok := v.Float(); ok {
		return f, true
	}
	if v.Kind() != otlp.ValueString || len(text) > maxNumberLen {
		return 0, false
	}

	f, err := strconv.ParseFloat(string(text), 64)
	return f, err == nil
}

// appendText formats v like Value.Text. It returns strings without copying and uses dst for numbers
// and bools.
func appendText(dst []byte, v otlp.Value) []byte {
	switch v.Kind() {
	case otlp.ValueString:
		b, _ := v.Bytes()
		return b
	case otlp.ValueBool:
		b, _ := v.Bool()
		return strconv.AppendBool(dst, b)
	case otlp.ValueInt:
		n, _ := v.Int()
		return strconv.AppendInt(dst, n, 10)
	case otlp.ValueDouble:
		f, _ := v.Float()
		return strconv.AppendFloat(dst, f, 'g', -1, 64)
	}
	return []byte(v.Text())
}
