package policy

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxPatterns     = 20
	maxPatternBytes = 1024
	// longestNumber is more than a bool, an integer or a double takes as text.
	longestNumber = 32
)

// attribute is what an AttributeRule wants of a value.
type attribute struct {
	key      string
	source   samplingv1.AttributeSource
	values   map[string]struct{}
	patterns []*regexp.Regexp
	// min and max bound a number, if numeric.
	min, max float64
	numeric  bool
}

func (c *compiler) attribute(path string, r *samplingv1.AttributeRule, in scope) test {
	c.size(path+".key", r.GetKey())
	c.values(path+".values", r.GetValues())
	a := &attribute{key: r.GetKey(), source: r.GetSource(), min: math.Inf(-1), max: math.Inf(1), numeric: r.Min != nil || r.Max != nil}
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
	if !(a.min <= a.max) { // also not NaN
		c.fault(path+".max", "%v, want at least min, which is %v", a.max, a.min)
	}
	if _, known := samplingv1.AttributeSource_name[int32(a.source)]; !known {
		c.fault(path+".source", "%v, want SPAN, RESOURCE, SCOPE, EVENT or LINK", a.source)
	}
	found := a.anywhere
	if in == oneSpan {
		found = func(t *Trace, at int) bool {
			v, s := t.Spans.At(at)
			return a.ofSpan(v, s) || a.ofResource(v, s)
		}
	}
	if r.GetInvert() {
		return func(t *Trace, at int) bool { return !found(t, at) }
	}
	return found
}

func (c *compiler) patterns(path string, a *attribute, patterns []string) {
	if n := len(patterns); n > maxPatterns {
		c.fault(path, "%d expressions, want at most %d", n, maxPatterns)
		return
	}
	for i, p := range patterns {
		at := fmt.Sprintf("%s[%d]", path, i)
		if n := len(p); n < 1 || n > maxPatternBytes {
			c.fault(at, "%d bytes, want 1 to %d", n, maxPatternBytes)
			continue
		}
		re, err := regexp.Compile(p)
		if err != nil {
			c.fault(at, "%v", err)
			continue
		}
		a.patterns = append(a.patterns, re)
	}
}

// anywhere looks through the spans. Neighbours with one resource have it looked at once.
func (a *attribute) anywhere(t *Trace, _ int) bool {
	var last *otlp.Traces
	resource := int32(-1)
	for i := range t.Spans.Len() {
		v, s := t.Spans.At(i)
		if a.ofSpan(v, s) {
			return true
		}
		if v != last || s.Resource != resource {
			last, resource = v, s.Resource
			if a.ofResource(v, s) {
				return true
			}
		}
	}
	return false
}

func (a *attribute) ofResource(v *otlp.Traces, s *otlp.Span) bool {
	if a.source != samplingv1.AttributeSource_ATTRIBUTE_SOURCE_UNSPECIFIED && a.source != samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE {
		return false
	}
	value, ok := v.ResourceAttr(s.Resource, a.key)
	return ok && a.fits(value)
}

// ofSpan looks at what is the span's own.
func (a *attribute) ofSpan(v *otlp.Traces, s *otlp.Span) bool {
	switch a.source {
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_UNSPECIFIED, samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SPAN:
		value, ok := v.SpanAttr(s, a.key)
		return ok && a.fits(value)
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SCOPE:
		value, ok := v.ScopeAttr(s.Scope, a.key)
		return ok && a.fits(value)
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT:
		for e := range v.Events(s) {
			if value, ok := v.DetailAttr(e, a.key); ok && a.fits(value) {
				return true
			}
		}
	case samplingv1.AttributeSource_ATTRIBUTE_SOURCE_LINK:
		for l := range v.Links(s) {
			if value, ok := v.DetailAttr(l, a.key); ok && a.fits(value) {
				return true
			}
		}
	}
	return false
}

// fits tells that a value is one of the wanted, or that no special one is.
func (a *attribute) fits(v otlp.Value) bool {
	if a.values == nil && a.patterns == nil && !a.numeric {
		return true
	}
	var room [longestNumber]byte
	text := appendText(room[:0], v)
	if _, ok := a.values[string(text)]; ok {
		return true
	}
	if a.numeric {
		if f, ok := number(v, text); ok && f >= a.min && f <= a.max {
			return true
		}
	}
	return a.matches(v)
}

// matches has text of its own: regexp would take that of fits to the heap.
func (a *attribute) matches(v otlp.Value) bool {
	if len(a.patterns) == 0 {
		return false
	}
	text := appendText(nil, v)
	return slices.ContainsFunc(a.patterns, func(p *regexp.Regexp) bool { return p.Match(text) })
}

// number reads a number, or a text that is one: of a status code some send this, and some that.
func number(v otlp.Value, text []byte) (float64, bool) {
	if f, ok := v.Float(); ok {
		return f, true
	}
	if v.Kind() != otlp.ValueString || len(text) > longestNumber {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(text), 64)
	return f, err == nil
}

// appendText gives v as Value.Text does: what is text already as it is, numbers and bools in dst.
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
