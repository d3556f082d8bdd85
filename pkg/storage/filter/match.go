package filter

import (
	"bytes"

	"github.com/triflow/triflow/pkg/otlp"
)

// match evaluates e, calling test for each condition on a field. negated is set below an odd number
// of Not operators.
func match(e Expr, negated bool, test func(f Field, condition Expr, negated bool) bool) bool {
	switch c := e.(type) {
	case And:
		for _, operand := range c {
			if !match(operand, negated, test) {
				return false
			}
		}
		return true
	case Or:
		for _, operand := range c {
			if match(operand, negated, test) {
				return true
			}
		}
		return false
	case Not:
		return !match(c.Expr, !negated, test)
	case Comparison:
		return test(c.Field, e, negated)
	case Regexp:
		return test(c.Field, e, negated)
	case Exists:
		return test(c.Field, e, negated)
	}
	return true // nil
}

// fieldValue is one value of a field. Unlike Value, it does not copy strings.
type fieldValue struct {
	typ    Type // zero for an attribute that is not a string, number or bool
	str    []byte
	int    int64 // also holds bools
	double float64
	// attribute is the encoded value. It is empty for intrinsics.
	attribute otlp.Value
}

func stringValue(b []byte) fieldValue { return fieldValue{typ: TypeString, str: b} }

func attributeValue(v otlp.Value) fieldValue {
	out := fieldValue{attribute: v}
	switch v.Kind() {
	case otlp.ValueString:
		out.typ = TypeString
		out.str, _ = v.StringBytes()
	case otlp.ValueInt:
		out.typ = TypeInt
		out.int, _ = v.Int()
	case otlp.ValueDouble:
		out.typ = TypeDouble
		out.double, _ = v.Float()
	case otlp.ValueBool:
		if out.typ = TypeBool; isTrue(v) {
			out.int = 1
		}
	}
	return out
}

func isTrue(v otlp.Value) bool {
	b, _ := v.Bool()
	return b
}

// value copies v. Attributes that have no type in filters become TypeText.
func (v *fieldValue) value() Value {
	switch v.typ {
	case 0:
		return Text(v.attribute.Text())
	case TypeBool:
		return Value{Type: TypeBool, Bool: v.int != 0}
	}
	return Value{Type: v.typ, Str: string(v.str), Int: v.int, Double: v.double}
}

// satisfies reports whether v or one of its elements satisfies a condition on a field.
func (v *fieldValue) satisfies(condition Expr) bool {
	if v.satisfiesItself(condition) {
		return true
	}
	if v.typ == 0 {
		for element := range v.attribute.Elements {
			if e := attributeValue(element); e.satisfiesItself(condition) {
				return true
			}
		}
	}
	return false
}

func (v *fieldValue) satisfiesItself(condition Expr) bool {
	switch c := condition.(type) {
	case Comparison:
		return v.compare(c.Op, &c.Value)
	case Regexp:
		if c.Text {
			return c.anchored.Match(textOf(v.attribute)) != c.Negated
		}
		return v.typ == TypeString && c.anchored.Match(v.str) != c.Negated
	}
	return true // Exists
}

func (v *fieldValue) compare(op Op, want *Value) bool {
	switch {
	case want.Type == TypeText && op != Equal:
		got, ok := Text(string(textOf(v.attribute))).Number()
		limit, _ := want.Number()
		return ok && Holds(got.Double, op, limit.Double)
	case want.Type == TypeText:
		return hasText(v.attribute, want.Str)
	case v.typ == TypeDouble && want.Type.IsNumeric():
		return Holds(v.double, op, want.Float())
	case v.typ.IsNumeric() && want.Type == TypeDouble:
		return Holds(float64(v.int), op, want.Double)
	case v.typ.IsNumeric() && want.Type.IsNumeric():
		return Holds(v.int, op, want.Int)
	case v.typ != want.Type:
		return false
	case v.typ == TypeString:
		return Holds(bytes.Compare(v.str, []byte(want.Str)), op, 0)
	case v.typ == TypeBool:
		return ((v.int != 0) == want.Bool) == (op == Equal)
	}
	return Holds(v.int, op, want.Int)
}

// matchText reports whether v or one of its elements has the given text form.
func matchText(v otlp.Value, text string) bool {
	if hasText(v, text) {
		return true
	}

	for element := range v.Elements {
		if hasText(element, text) {
			return true
		}
	}
	return false
}

func hasText(v otlp.Value, text string) bool { return string(textOf(v)) == text }

// textOf returns the text form of v. Strings are not copied.
func textOf(v otlp.Value) []byte {
	if b, ok := v.StringBytes(); ok {
		return b
	}
	return v.AppendText(nil)
}
