package clickhouse

import (
	"math"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// FilterColumns locates all fields of the filters of one signal.
type FilterColumns struct {
	Attributes map[filter.Scope]AttributeColumn
	// Unscoped lists the scopes of an unscoped attribute, in order of precedence.
	Unscoped []filter.Scope
	// Intrinsics holds strings and integers. Statuses and kinds are their OTLP numbers.
	Intrinsics map[filter.Intrinsic]Operand
}

// Operand returns a condition that holds if any value of a field passes a test.
type Operand func(test func(value SQL) SQL) SQL

// Value returns the operand for an expression.
func Value(expression string) Operand {
	return func(test func(SQL) SQL) SQL { return test(Bind(expression)) }
}

// AnyOf returns the operand for an expression of "element", which ranges over an array.
func AnyOf(array, expression string) Operand {
	return func(test func(SQL) SQL) SQL {
		return Bind("arrayExists(element -> ?, "+array+")", test(Bind(expression)))
	}
}

// HexID returns an expression for the text of a trace or span ID, which is empty if the ID is zero.
func HexID(column string) string { return "if(empty(" + column + "), '', lower(hex(" + column + ")))" }

// Match returns a condition that holds for exactly the rows that satisfy e. A nil e matches.
func (c *FilterColumns) Match(e filter.Expr) SQL {
	switch e := e.(type) {
	case filter.And:
		return And(c.matchEach(e)...)
	case filter.Or:
		return Or(c.matchEach(e)...)
	case filter.Not:
		return Not(c.Match(e.Expr))
	case filter.Exists:
		return c.matchField(e.Field, nil, func(_, _ SQL) SQL { return And() })
	case filter.Comparison:
		return c.matchField(e.Field, equalTexts(e), func(kind, value SQL) SQL {
			if e.Field.Intrinsic != "" {
				return compareIntrinsic(value, e)
			}
			return compareAttribute(kind, value, e.Op, e.Value)
		})
	case filter.Regexp:
		return c.matchField(e.Field, nil, func(kind, value SQL) SQL {
			matches := Bind("match(?, ?) != ?", value, pattern(e), e.Negated)
			if e.Text || e.Field.Intrinsic != "" {
				return matches
			}
			return And(hasKind(kind, otlp.ValueString), matches)
		})
	}
	return And()
}

// HasText is equivalent to the HasText methods of package filter.
func (c *FilterColumns) HasText(key, text string) SQL {
	var all filter.Or
	for _, scope := range c.Unscoped {
		all = append(all, filter.Comparison{Field: filter.Field{Scope: scope, Key: key}, Op: filter.Equal, Value: filter.Text(text)})
	}
	return c.Match(all)
}

func (c *FilterColumns) matchEach(operands []filter.Expr) (all []SQL) {
	for _, e := range operands {
		all = append(all, c.Match(e))
	}
	return all
}

// matchField returns whether any value of f passes a test, which gets no kind for an intrinsic. If texts
// is not nil, it includes the text of every attribute that passes.
func (c *FilterColumns) matchField(f filter.Field, texts []string, test func(kind, value SQL) SQL) SQL {
	if f.Intrinsic != "" {
		return c.Intrinsics[f.Intrinsic](func(value SQL) SQL { return test(SQL{}, value) })
	}
	if f.Scope != filter.Unscoped {
		return c.Attributes[f.Scope].match(f.Key, texts, test)
	}

	matches := Or()
	for _, scope := range slices.Backward(c.Unscoped) {
		column := c.Attributes[scope]
		absent := Not(column.match(f.Key, nil, func(_, _ SQL) SQL { return And() }))
		matches = Or(column.match(f.Key, texts, test), And(absent, matches))
	}
	return matches
}

// AttributeColumn names a column that Attributes defined. Repeated is set if it is in an array of tuples.
type AttributeColumn struct {
	Name     string
	Repeated bool
}

// Values returns an expression for all texts in the column. A Bloom filter on it speeds up equalities.
func (a AttributeColumn) Values() string {
	if a.Repeated {
		return "arrayFlatten(" + a.Name + ".Value)"
	}
	return a.Name + ".Value"
}

// apply calls f with the arrays of one list of attributes. For a repeated column, it passes the result to
// an array function.
func (a AttributeColumn) apply(function string, f func(keys, types, values SQL) SQL) SQL {
	keys, types, values := Bind(a.Name+".Key"), Bind(a.Name+".Type"), Bind(a.Name+".Value")
	if !a.Repeated {
		return f(keys, types, values)
	}
	return Bind(function+"((ks, ts, vs) -> ?, ?, ?, ?)", f(Bind("ks"), Bind("ts"), Bind("vs")), keys, types, values)
}

// Text returns the text of the first attribute with the given key, or NULL.
func (a AttributeColumn) Text(key string) SQL {
	text := a.apply("arrayMap", func(keys, types, values SQL) SQL {
		at := Bind("indexOf(?, ?)", keys, key)
		return Bind("if(? > 0 AND ?[?] < ?, ?[?], NULL)", at, types, at, typeEncoded, values, at)
	})
	if a.Repeated {
		return Bind("arrayFirst(text -> isNotNull(text), ?)", text)
	}
	return text
}

func (a AttributeColumn) match(key string, texts []string, test func(kind, value SQL) SQL) SQL {
	matches := a.apply("arrayExists", func(keys, types, values SQL) SQL {
		// indexOf compares dictionary positions. A lambda copies every key, so only nested values use one.
		at := Bind("indexOf(?, ?)", keys, key)
		first := test(Bind("?[?] % ?", types, at, typeNested), Bind("?[?]", values, at))
		nested := Bind("?[-1] >= ? AND arrayExists((k, t, v) -> t >= ? AND k = ? AND ?, ?, ?, ?)",
			types, typeNested, typeNested, key, test(Bind("t % ?", typeNested), Bind("v")), keys, types, values)
		return And(Bind("? > 0", at), Or(first, nested))
	})
	if texts == nil {
		return matches
	}
	return And(Bind("hasAny("+a.Values()+", ?)", texts), matches)
}

// equalTexts returns the texts that an attribute can have if it satisfies c, or nil if they are unknown.
func equalTexts(c filter.Comparison) []string {
	terms := filter.Terms(c)
	switch {
	case len(terms) == 0:
		return nil
	case c.Value.Type.IsNumeric(): // the doubles 1e+06 and -0 equal integers that have another text
		x := c.Value.Float()
		return []string{terms[0].Text, strconv.FormatFloat(x, 'g', -1, 64), strconv.FormatFloat(-x, 'g', -1, 64)}
	}
	return []string{terms[0].Text}
}

func hasKind(kind SQL, want otlp.ValueKind) SQL { return Bind("? = ?", kind, uint8(want)) }

// compareAttribute returns the condition on an attribute with the given kind and text.
func compareAttribute(kind, text SQL, op filter.Op, v filter.Value) SQL {
	switch {
	case v.Type == filter.TypeText && op == filter.Equal:
		return compare(text, op, v)
	case v.Type == filter.TypeText:
		limit, _ := v.Number()
		number := Bind("ifNull(toFloat64OrNull(?), nan)", text)
		return And(Bind("isFinite(?)", number), compare(number, op, limit))
	case v.Type == filter.TypeString:
		return And(hasKind(kind, otlp.ValueString), compare(text, op, v))
	case v.Type == filter.TypeBool:
		return And(hasKind(kind, otlp.ValueBool), compare(text, op, filter.String(v.String())))
	case v.Type.IsNumeric():
		double := filter.Value{Type: filter.TypeDouble, Double: v.Float()}
		return Or(
			And(hasKind(kind, otlp.ValueInt), compare(Bind("toInt64OrZero(?)", text), op, v)),
			And(hasKind(kind, otlp.ValueDouble), compare(Bind("toFloat64OrZero(?)", text), op, double)))
	}
	return Or()
}

func compareIntrinsic(value SQL, c filter.Comparison) SQL {
	want := c.Field.Intrinsic.Type()
	bothNumeric := want.IsNumeric() && c.Value.Type.IsNumeric()
	if want == c.Value.Type || bothNumeric {
		return compare(value, c.Op, c.Value)
	}

	return Or()
}

// compare compares a string or a number with a literal that is not a bool.
func compare(value SQL, op filter.Op, v filter.Value) SQL {
	switch v.Type {
	case filter.TypeString, filter.TypeText:
		return Bind("? "+string(op)+" ?", value, v.Str)
	case filter.TypeDouble: // a decimal literal could be rounded
		return Bind("toFloat64(?) "+string(op)+" reinterpretAsFloat64(toUInt64(?))", value, math.Float64bits(v.Double))
	}
	return Bind("? "+string(op)+" ?", value, v.Int)
}

// pattern spells out Unicode classes, because ClickHouse 26.7 lacks some of Go's names for them.
func pattern(r filter.Regexp) string {
	parsed, err := syntax.Parse(r.Anchored(), syntax.Perl)
	if err != nil || !strings.Contains(strings.ToLower(r.Anchored()), `\p`) {
		return r.Anchored()
	}
	return parsed.String()
}
