package filter

import (
	"math"
	"slices"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
)

// Term is an equality that an index can look up: either an intrinsic with the value Text, or an
// attribute Key, in any scope, for which IndexTexts yields Text.
type Term struct {
	Intrinsic Intrinsic
	Key, Text string
}

// Terms returns terms that every match of e has. It returns none for numeric intrinsics.
func Terms(e Expr) (all []Term) {
	switch e := e.(type) {
	case And:
		for _, operand := range e {
			all = append(all, Terms(operand)...)
		}
	case Or:
		all = Terms(e[0])
		for _, operand := range e[1:] {
			all = intersect(all, Terms(operand))
		}
	case Comparison:
		if text, ok := termText(e.Value); ok && e.Op == Equal && !e.Field.Intrinsic.Type().IsNumeric() {
			all = []Term{{e.Field.Intrinsic, e.Field.Key, text}}
		}
	}

	return all
}

// intersect returns the terms of a that b also has. It overwrites a.
func intersect(a, b []Term) []Term {
	common := a[:0]
	for _, t := range a {
		if slices.Contains(b, t) {
			common = append(common, t)
		}
	}
	return common
}

// maxExactInteger is the magnitude from which several integers convert to the same double.
const maxExactInteger = 1 << 53

func termText(v Value) (string, bool) {
	switch x := v.Float(); {
	case v.Type == TypeString || v.Type == TypeText:
		return v.Str, true
	case !v.Type.IsNumeric():
		return v.String(), true
	case isExactInteger(x):
		return strconv.FormatInt(int64(x), 10), true
	default:
		return strconv.FormatFloat(x, 'g', -1, 64), math.Abs(x) < maxExactInteger
	}
}

func isExactInteger(x float64) bool { return x == math.Trunc(x) && math.Abs(x) < maxExactInteger }

// IndexTexts calls add with each key and text under which the attribute key=v must be indexed,
// possibly more than once. The text is valid only during the call. buf is a reusable buffer.
func IndexTexts(key []byte, v otlp.Value, buf *[]byte, add func(key, text []byte)) {
	if text, ok := v.StringBytes(); ok {
		add(key, text)
		return
	}

	index := func(path []byte, v otlp.Value) {
		indexValue(path, v, buf, add)

		for element := range v.Elements {
			indexValue(path, element, buf, add)
		}
	}
	index(key, v)
	Nested(key, v, index)
}

func indexValue(key []byte, v otlp.Value, buf *[]byte, add func(key, text []byte)) {
	*buf = v.AppendText((*buf)[:0])
	add(key, *buf)
	// The doubles 1e+06 and -0 equal integers that have a different text form.
	if x, ok := v.Float(); ok && v.Kind() == otlp.ValueDouble && isExactInteger(x) {
		*buf = strconv.AppendInt((*buf)[:0], int64(x), 10)
		add(key, *buf)
	}
}
