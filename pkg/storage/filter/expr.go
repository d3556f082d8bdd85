package filter

import (
	"math"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"time"
)

// Expr is one of And, Or, Not, Comparison, Regexp and Exists. String returns text that Parse
// accepts if it is within the limits.
type Expr interface {
	String() string
	isExpr()
}

// And holds if all operands hold. It has at least two; see AllOf.
type And []Expr

// Or holds if any operand holds. It has at least two; see AnyOf.
type Or []Expr

// Not holds if its operand does not. Unlike !=, it therefore holds for an absent field.
type Not struct{ Expr Expr }

// Comparison holds if any value of Field has the relation Op to Value.
type Comparison struct {
	Field Field
	Op    Op
	Value Value
}

// Regexp holds if any string value of Field matches a pattern entirely or, if Negated is set, if
// any string value does not. Use NewRegexp to create one.
type Regexp struct {
	Field   Field
	Negated bool
	// Text, written text("5.."), matches the text form of attributes of any type; see TypeText.
	Text bool

	pattern  string
	prefix   string // of every matching string
	required []alternatives
	anchored *regexp.Regexp
}

// Exists holds if Field is present, even if it is an empty array or has no value.
type Exists struct{ Field Field }

func (And) isExpr()        {}
func (Or) isExpr()         {}
func (Not) isExpr()        {}
func (Comparison) isExpr() {}
func (Regexp) isExpr()     {}
func (Exists) isExpr()     {}

// AllOf returns the conjunction of the operands, or nil if there are none.
func AllOf(operands ...Expr) Expr { return combine[And](operands) }

// AnyOf returns the disjunction of the operands, or nil if there are none.
func AnyOf(operands ...Expr) Expr { return combine[Or](operands) }

// combine flattens operands that are themselves of type T.
func combine[T interface {
	And | Or
	Expr
}](operands []Expr) Expr {
	var all []Expr
	for _, e := range operands {
		if nested, ok := e.(T); ok {
			all = append(all, nested...)
		} else {
			all = append(all, e)
		}
	}

	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	return T(all)
}

// Conjuncts returns the operands of e if it is an And, and otherwise e itself.
func Conjuncts(e Expr) []Expr {
	if all, ok := e.(And); ok {
		return all
	}
	return []Expr{e}
}

// NewRegexp returns a Regexp for a pattern in RE2 syntax, in which "." also matches a newline.
func NewRegexp(f Field, pattern string) (Regexp, error) {
	// A pattern such as "a)|(b" is invalid on its own, but would escape the anchors.
	plain, err := regexp.Compile(pattern)
	if err != nil {
		return Regexp{}, err
	}

	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return Regexp{}, err
	}

	prefix, _ := plain.LiteralPrefix()
	anchored, err := regexp.Compile("^(?s:" + pattern + ")$")
	return Regexp{Field: f, pattern: pattern, prefix: prefix, required: requiredLiterals(tree), anchored: anchored}, err
}

// Anchored returns the pattern with its anchors and flags, for use with another RE2 engine.
func (r Regexp) Anchored() string { return r.anchored.String() }

func (a And) String() string { return join(a, " && ") }
func (o Or) String() string  { return join(o, " || ") }

func join(operands []Expr, operator string) string {
	texts := make([]string, len(operands))
	for i, e := range operands {
		switch texts[i] = e.String(); e.(type) {
		case And, Or:
			texts[i] = "(" + texts[i] + ")"
		}
	}
	return strings.Join(texts, operator)
}

func (n Not) String() string {
	if e, ok := n.Expr.(Exists); ok {
		return e.Field.String() + " = nil"
	}
	return "!(" + n.Expr.String() + ")"
}

func (c Comparison) String() string {
	return c.Field.String() + " " + string(c.Op) + " " + c.Value.String()
}

func (r Regexp) String() string {
	pattern := String(r.pattern)
	if r.Text {
		pattern = Text(r.pattern)
	}
	if r.Negated {
		return r.Field.String() + " !~ " + pattern.String()
	}
	return r.Field.String() + " =~ " + pattern.String()
}

func (e Exists) String() string { return e.Field.String() + " != nil" }

// Op is a comparison operator. Booleans, statuses and kinds support only Equal and NotEqual.
type Op string

// Comparison operators.
const (
	Equal          Op = "="
	NotEqual       Op = "!="
	Less           Op = "<"
	LessOrEqual    Op = "<="
	Greater        Op = ">"
	GreaterOrEqual Op = ">="
)

// Holds reports whether a has the relation op to b.
func Holds[T int | int64 | float64](a T, op Op, b T) bool {
	switch op {
	case Equal:
		return a == b
	case NotEqual:
		return a != b
	case Less:
		return a < b
	case LessOrEqual:
		return a <= b
	case Greater:
		return a > b
	}
	return a >= b
}

// Type is the type of a Value.
type Type uint8

// Types of values.
const (
	TypeString Type = iota + 1
	TypeInt
	TypeDouble
	TypeBool
	TypeDuration
	TypeStatus
	TypeKind
	// TypeText, written text("500"), equals an attribute of any type if otlp.Value.Text returns that
	// string for the attribute or for one of its elements. It supports neither NotEqual nor
	// intrinsics. The other operators compare both texts as doubles; see Value.Number.
	TypeText
)

// Value is a literal. Only the field for its type is set.
type Value struct {
	Type Type
	// Str holds TypeString and TypeText.
	Str string
	// Int holds TypeInt, TypeDuration in nanoseconds, and TypeStatus and TypeKind as OTLP enum values.
	Int int64
	// Double holds TypeDouble. It is finite in a Comparison.
	Double float64
	Bool   bool
}

// String returns a TypeString value.
func String(s string) Value { return Value{Type: TypeString, Str: s} }

// Text returns a TypeText value.
func Text(s string) Value { return Value{Type: TypeText, Str: s} }

// Duration returns a TypeDuration value.
func Duration(d time.Duration) Value { return Value{Type: TypeDuration, Int: int64(d)} }

// keywords holds the names of the OTLP enum values.
var keywords = map[Type][]string{
	TypeStatus: {"unset", "ok", "error"},
	TypeKind:   {"unspecified", "internal", "server", "client", "producer", "consumer"},
}

// Keywords returns the names of the values of TypeStatus or TypeKind, and nil for other types.
func (t Type) Keywords() []string { return append([]string(nil), keywords[t]...) }

// Keyword returns the status or kind with the given name, such as "error" or "server".
func Keyword(name string) (Value, bool) {
	for t, names := range keywords {
		for n := range names {
			if names[n] == name {
				return Value{Type: t, Int: int64(n)}, true
			}
		}
	}
	return Value{}, false
}

// IsNumeric reports whether t is an integer, a double or a duration.
func (t Type) IsNumeric() bool { return t == TypeInt || t == TypeDouble || t == TypeDuration }

// Float returns a numeric value as a double.
func (v Value) Float() float64 {
	if v.Type == TypeDouble {
		return v.Double
	}
	return float64(v.Int)
}

// Number converts a TypeText value to a TypeDouble value, and reports whether it is a finite decimal
// number. Go's underscores and hexadecimal floats are not accepted, because ClickHouse does not read them.
func (v Value) Number() (Value, bool) {
	x, err := strconv.ParseFloat(v.Str, 64)
	isFinite := !math.IsNaN(x) && !math.IsInf(x, 0)
	isDecimal := !strings.ContainsAny(v.Str, "_xX")
	return Value{Type: TypeDouble, Double: x}, err == nil && isFinite && isDecimal
}

// String returns v as a literal.
func (v Value) String() string {
	switch v.Type {
	case TypeString:
		return strconv.Quote(v.Str)
	case TypeText:
		return "text(" + strconv.Quote(v.Str) + ")"
	case TypeInt:
		return strconv.FormatInt(v.Int, 10)
	case TypeDouble:
		text := strconv.FormatFloat(v.Double, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return text
	case TypeBool:
		return strconv.FormatBool(v.Bool)
	case TypeDuration:
		return time.Duration(v.Int).String()
	case TypeStatus, TypeKind:
		return keywords[v.Type][v.Int]
	}
	return "nil"
}
