package filter

import (
	"bytes"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// location is a set of the places in which a field occurs. It is persisted.
type location byte

const (
	onSpan location = 1 << iota
	// In a column, onResource includes the instrumentation scope, and onEvent includes links.
	onResource
	onEvent
	onIntrinsic
)

const (
	// maxCommonValues and maxCommonBytes bound the number of candidates, and the key and value of each.
	maxCommonValues, maxCommonBytes = 96, 160
	// maxCommonTotalBytes bounds the encoding of all common values of a block.
	maxCommonTotalBytes = 1 << 10
)

// commonValue is a value of a field that every span has, or at least one span of every trace. Columns show only
// that a condition may hold. A common value proves that it holds, and so decides its negation.
type commonValue struct {
	location location
	// key is the key of an attribute or the name of an intrinsic.
	key string
	// value is an encoded attribute value, or the text of an intrinsic. For an attribute, empty means any value.
	value []byte

	inEverySpan, inEveryTrace bool
}

// commonValues finds the common values of a set of spans. The candidates are the values of the first spans.
type commonValues struct {
	candidates []commonValue
	isSeeded   bool
}

// spanGroup is the argument of one call of StatisticsBuilder.AddSpans or AddTrace.
type spanGroup struct {
	*otlp.Traces
	service func(resource int32) string
	isTrace bool
	// hasNewResource is false if all resources have occurred in earlier groups.
	hasNewResource bool
}

func (c *commonValues) reset() {
	clear(c.candidates)
	c.candidates = c.candidates[:0]
	c.isSeeded = false
}

// add removes the candidates that a group lacks.
func (c *commonValues) add(g *spanGroup) {
	if !c.isSeeded {
		c.seed(g)
	}

	kept := c.candidates[:0]

	for _, v := range c.candidates {
		if v.inEverySpan && (v.location != onResource || g.hasNewResource) {
			v.inEverySpan = !g.hasSpan(&v, lacksValue)
		}

		isImplied := v.inEverySpan && len(g.Spans) > 0
		if v.inEveryTrace && g.isTrace && !isImplied {
			v.inEveryTrace = g.hasSpan(&v, hasValue)
		}

		if v.inEverySpan || v.inEveryTrace {
			kept = append(kept, v)
		}
	}

	c.candidates = kept
}

func (c *commonValues) seed(g *spanGroup) {
	c.isSeeded = true

	for i := range g.Spans {
		if len(c.candidates) == maxCommonValues {
			return
		}

		s := &g.Spans[i]
		c.propose(onIntrinsic, []byte(Service), []byte(g.service(s.Resource)))
		c.propose(onIntrinsic, []byte(Name), g.BytesOf(s.Name))

		for key, v := range g.SpanAttrs(s) {
			c.propose(onSpan, key, v.Encoded())
			c.propose(onSpan, key, nil)
		}

		for key, v := range g.ResourceAttrs(s.Resource) {
			c.propose(onResource, key, v.Encoded())
		}
	}
}

func (c *commonValues) propose(at location, key, value []byte) {
	if len(c.candidates) == maxCommonValues || len(key)+len(value) > maxCommonBytes {
		return
	}

	for i := range c.candidates {
		if v := &c.candidates[i]; v.location == at && v.key == string(key) && bytes.Equal(v.value, value) {
			return
		}
	}

	// Looking up every key in every span would slow down ingestion.
	isOnlyKey := at != onIntrinsic && len(value) == 0
	c.candidates = append(c.candidates, commonValue{location: at, key: string(key), value: slices.Clone(value), inEverySpan: !isOnlyKey, inEveryTrace: true})
}

// presence is the result that hasSpan looks for.
type presence bool

const hasValue, lacksValue presence = true, false

// hasSpan reports whether a span of g has v, or lacks it.
func (g *spanGroup) hasSpan(v *commonValue, want presence) bool {
	for i := range g.Spans {
		s := &g.Spans[i]

		isSameResource := v.location == onResource && i > 0 && g.Spans[i-1].Resource == s.Resource
		if !isSameResource && presence(g.has(s, v)) == want {
			return true
		}
	}

	return false
}

func (g *spanGroup) has(s *otlp.Span, v *commonValue) bool {
	var (
		found     otlp.Value
		isPresent bool
	)

	switch {
	case v.location == onSpan:
		found, isPresent = g.SpanAttr(s, v.key)
	case v.location == onResource:
		found, isPresent = g.ResourceAttr(s.Resource, v.key)
	case v.key == string(Service):
		return g.service(s.Resource) == string(v.value)
	default:
		return bytes.Equal(g.BytesOf(s.Name), v.value)
	}

	return isPresent && (len(v.value) == 0 || bytes.Equal(found.Encoded(), v.value))
}

// appendTo appends the values that fit in maxCommonTotalBytes.
func (c *commonValues) appendTo(dst []byte) []byte {
	limit := len(dst) + maxCommonTotalBytes

	for _, v := range c.candidates {
		if len(dst)+len(v.key)+len(v.value) > limit {
			continue
		}

		dst = append(dst, byte(v.location))
		dst = codec.AppendBool(dst, v.inEverySpan)
		dst = codec.AppendBool(dst, v.inEveryTrace)
		dst = codec.AppendBytes(dst, []byte(v.key))
		dst = codec.AppendBytes(dst, v.value)
	}

	return dst
}

// EveryTraceMatches returns true only if each trace that was added with AddTrace has a span that satisfies e.
func (s Statistics) EveryTraceMatches(e Expr) bool {
	if !s.isKnown() {
		return false
	}

	switch c := e.(type) {
	case Or:
		return slices.ContainsFunc(c, s.EveryTraceMatches)
	case Comparison, Regexp, Exists:
		return match(e, false, func(f Field, condition Expr, _ bool) bool {
			_, inEveryTrace := s.prove(f, condition)
			return inEveryTrace
		})
	}

	return !s.MayMatch(Not{e})
}

// prove reports whether a common value shows that a condition on f holds for every span, and for a span of every trace.
func (s Statistics) prove(f Field, condition Expr) (inEverySpan, inEveryTrace bool) {
	name := f.columnName()
	_, values := s.commonColumn()

	var accepted location

	switch {
	case f.Intrinsic != "":
		accepted = onIntrinsic
	case f.Scope == ScopeSpan:
		accepted = onSpan
	case f.Scope == ScopeResource:
		accepted = onResource
	case f.Scope == Unscoped && s.locationsOf(name)&onSpan != 0: // the attribute of a span hides the attribute of its resource
		accepted = onSpan
	case f.Scope == Unscoped:
		accepted = onResource
	}

	for r := (codec.Reader{Buf: values}); len(r.Buf) > 0; {
		v := commonValue{location: location(r.Byte()), inEverySpan: r.Bool(), inEveryTrace: r.Bool()}
		key := r.Bytes()
		v.value = r.Bytes()

		if !r.Failed && v.location == accepted && string(key) == name && v.satisfies(condition) {
			inEverySpan = inEverySpan || v.inEverySpan
			inEveryTrace = inEveryTrace || v.inEveryTrace
		}
	}

	return inEverySpan, inEveryTrace
}

func (v *commonValue) satisfies(condition Expr) bool {
	if v.location == onIntrinsic {
		text := stringValue(v.value)
		return text.satisfies(condition)
	}

	if len(v.value) == 0 {
		_, isExists := condition.(Exists)
		return isExists
	}

	attribute := attributeValue(otlp.ValueOf(v.value))

	return attribute.satisfies(condition)
}
