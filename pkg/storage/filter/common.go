package filter

import (
	"bytes"
	"hash/maphash"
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

	// For an attribute of spans, hash identifies key and value, and isInGroup is set once a span of the current group has it.
	hash      pairHash
	isInGroup bool
}

// commonValues finds the common values of a set of spans. The candidates are the values of the first spans.
type commonValues struct {
	candidates []commonValue
	isSeeded   bool
	hashSeed   maphash.Seed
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

// addSpan compares the candidates with the attributes of one span. Comparing hashes is much cheaper than looking up keys.
func (c *commonValues) addSpan(attributes []pairHash) {
	for i := range c.candidates {
		v := &c.candidates[i]
		if v.location != onSpan || v.isInGroup && !v.inEverySpan {
			continue
		}

		isPresent := v.isAmong(attributes)
		v.inEverySpan = v.inEverySpan && isPresent
		v.isInGroup = v.isInGroup || isPresent
	}
}

// isAmong considers only the first attribute with the key of v, as filters do.
func (v *commonValue) isAmong(attributes []pairHash) bool {
	for _, a := range attributes {
		if a.first == v.hash.first {
			return len(v.value) == 0 || a.second == v.hash.second
		}
	}

	return false
}

// endGroup removes the candidates that a group lacks. It follows addSpan for each span of the group.
func (c *commonValues) endGroup(g *spanGroup) {
	for i := range c.candidates {
		v := &c.candidates[i]

		if v.location != onSpan {
			g.compare(v)
		}

		v.inEveryTrace = v.inEveryTrace && (v.isInGroup || !g.isTrace)
		v.isInGroup = false
	}

	c.candidates = slices.DeleteFunc(c.candidates, func(v commonValue) bool { return !v.inEverySpan && !v.inEveryTrace })
}

// compare is like commonValues.addSpan for all spans of g, and for an intrinsic or an attribute of resources.
func (g *spanGroup) compare(v *commonValue) {
	if v.inEverySpan && (v.location != onResource || g.hasNewResource) {
		v.inEverySpan = !g.hasSpan(v, lacksValue)
	}

	v.isInGroup = v.inEverySpan && len(g.Spans) > 0 || g.hasSpan(v, hasValue)
}

// seed proposes the values of the first group.
func (c *commonValues) seed(g *spanGroup, hashSeed maphash.Seed) {
	c.isSeeded = true
	c.hashSeed = hashSeed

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

	c.candidates = append(c.candidates, commonValue{
		location: at, key: string(key), value: slices.Clone(value), inEverySpan: true, inEveryTrace: true, hash: hashPair(c.hashSeed, key, value),
	})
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
	switch {
	case v.location == onResource:
		found, isPresent := g.ResourceAttr(s.Resource, v.key)
		return isPresent && (len(v.value) == 0 || bytes.Equal(found.Encoded(), v.value))
	case v.key == string(Service):
		return g.service(s.Resource) == string(v.value)
	}

	return bytes.Equal(g.BytesOf(s.Name), v.value)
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
