package filter

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/triflow/triflow/internal/regexpsize"
	"github.com/triflow/triflow/pkg/otlp"
)

const (
	// MaxLength is the maximum length of the text of a filter, in bytes.
	MaxLength = 16 << 10
	// MaxDepth is the maximum nesting of parentheses, and of And, Or and Not.
	MaxDepth = 32
	// MaxPerSearch is the maximum number of filters in a trace search.
	MaxPerSearch = 20
	// maxRegexpBytes limits the compiled regular expressions of one text.
	maxRegexpBytes = 8 << 20
)

// Parse parses a filter on spans (otlp.SignalTraces) or log records (otlp.SignalLogs). A syntax or
// type error includes a 1-based character position.
func Parse(signal otlp.Signal, text string) (Expr, error) {
	p := NewParser(signal, text)
	e := p.Expr()
	if p.Rest() != "" {
		p.Fail(p.Rest(), "want && or ||")
	}
	if p.err != nil {
		return nil, p.err
	}
	return e, nil
}

// Parser is a recursive descent parser, exported for languages that embed filters. After the first
// error it has no more input, and its results are meaningless. It is not safe for concurrent use.
type Parser struct {
	signal      otlp.Signal
	text, rest  string
	nesting     int // open parentheses
	fields      []Field
	regexpBytes int64 // of the regular expressions so far
	err         error
}

// NewParser returns a parser at the start of text. It has already failed if text exceeds MaxLength.
func NewParser(signal otlp.Signal, text string) *Parser {
	if len(text) > MaxLength {
		return &Parser{err: fmt.Errorf("%d bytes, want at most %d", len(text), MaxLength)}
	}
	return &Parser{signal: signal, text: text, rest: text}
}

// Regexp is like NewRegexp, but also fails if the regular expressions of the text need too much memory together.
func (p *Parser) Regexp(f Field, pattern string) (Regexp, error) {
	p.regexpBytes += regexpsize.Measure(pattern, maxRegexpBytes).Bytes
	if p.regexpBytes > maxRegexpBytes {
		return Regexp{}, fmt.Errorf("the regular expressions exceed the limit of %d MiB when compiled", maxRegexpBytes>>20)
	}
	return NewRegexp(f, pattern)
}

// Err returns the first error.
func (p *Parser) Err() error { return p.err }

// Fields returns the distinct fields parsed so far, in order.
func (p *Parser) Fields() []Field { return p.fields }

// Rest skips whitespace and returns the remaining input.
func (p *Parser) Rest() string {
	p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace)
	return p.rest
}

// Fail records an error at the position where Rest returned at.
func (p *Parser) Fail(at, format string, args ...any) {
	if p.err == nil {
		position := utf8.RuneCountInString(p.text[:len(p.text)-len(at)]) + 1
		p.err = &SyntaxError{Position: position, Message: fmt.Sprintf(format, args...)}
	}

	p.rest = ""
}

// SyntaxError is a syntax or type error.
type SyntaxError struct {
	// Position is the 1-based index of a character.
	Position int
	Message  string
}

func (e *SyntaxError) Error() string { return fmt.Sprintf("character %d: %s", e.Position, e.Message) }

// Accept skips whitespace and consumes token if it is next.
func (p *Parser) Accept(token string) (ok bool) {
	p.rest, ok = strings.CutPrefix(p.Rest(), token)
	return ok
}

// Expr parses conditions joined by && and ||.
func (p *Parser) Expr() Expr {
	at := p.Rest()
	e := p.operand()
	for {
		switch {
		case p.Accept("&&"):
			e = AllOf(e, p.operand())
		case p.Accept("||"):
			e = AnyOf(e, p.operand())
		default:
			if Depth(e) > MaxDepth {
				p.Fail(at, "conditions are nested more than %d deep", MaxDepth)
			}
			return e
		}
	}
}

// Depth returns the nesting of And, Or and Not in e.
func Depth(e Expr) (n int) {
	var operands []Expr
	switch e := e.(type) {
	case And:
		operands = e
	case Or:
		operands = e
	case Not:
		operands = []Expr{e.Expr}
	}

	for _, operand := range operands {
		n = max(n, 1+Depth(operand))
	}
	return n
}

func (p *Parser) operand() Expr {
	switch {
	case p.Accept("!"):
		if !p.Accept("(") {
			p.Fail(p.rest, "want ( after !")
			return nil
		}
		return Not{p.parenthesized()}
	case p.Accept("("):
		return p.parenthesized()
	}

	f := p.Field()
	if negated := p.Accept("!~"); negated || p.Accept("=~") {
		r := p.regexp(f)
		r.Negated = negated
		return r
	}

	op := p.Op()
	if op == "" {
		p.Fail(p.rest, "want one of = != < <= > >= =~ !~ after %s", f)
	}
	return p.comparison(f, op)
}

// parenthesized parses the input after an opening parenthesis.
func (p *Parser) parenthesized() Expr {
	if p.nesting++; p.nesting > MaxDepth {
		p.Fail(p.rest, "conditions are nested more than %d deep", MaxDepth)
	}

	e := p.Expr()
	if p.nesting--; !p.Accept(")") {
		p.Fail(p.rest, "want &&, || or )")
	}
	return e
}

func (p *Parser) regexp(f Field) Regexp {
	at := p.Rest()
	v := p.Value()
	r, err := p.Regexp(f, v.Str)
	switch {
	case v.Type != TypeString && v.Type != TypeText:
		p.Fail(at, "want a regular expression in quotes")
	case err != nil:
		p.Fail(at, "want a regular expression: %v", err)
	case !accepts(f, TypeString):
		p.Fail(at, "%s is not a string", f)
	case !accepts(f, v.Type):
		p.Fail(at, "%s is not a valid value for %s", v, f)
	}

	r.Text = v.Type == TypeText
	return r
}

func (p *Parser) comparison(f Field, op Op) Expr {
	at := p.Rest()
	v := p.Value()
	_, isNumber := v.Number()
	ordered := op != Equal && op != NotEqual
	hasOrder := v.Type == TypeString || v.Type == TypeText || v.Type.IsNumeric()
	ordersNonNumber := ordered && !isNumber

	switch {
	case ordered && !hasOrder:
		p.Fail(at, "%s can only be compared with = or !=", v)
	case v.Type == 0 && op == Equal:
		return Not{Exists{f}}
	case v.Type == 0:
		return Exists{f}
	case !accepts(f, v.Type):
		p.Fail(at, "%s is not a valid value for %s", v, f)
	case v.Type == TypeText && (op == NotEqual || ordersNonNumber):
		p.Fail(at, "%s can only be compared with =", v)
	}

	return Comparison{f, op, v}
}

// accepts reports whether f can be compared with a literal of type t.
func accepts(f Field, t Type) bool {
	if f.Intrinsic == "" {
		return t != TypeStatus && t != TypeKind
	}

	want := f.Intrinsic.Type()
	bothNumeric := want.IsNumeric() && t.IsNumeric()
	return want == t || bothNumeric
}

// Op parses a comparison operator. It returns "" if there is none.
func (p *Parser) Op() Op {
	for _, op := range []Op{NotEqual, LessOrEqual, GreaterOrEqual, Equal, Less, Greater} {
		if p.Accept(string(op)) {
			return op
		}
	}
	return ""
}

// Field parses an intrinsic or an attribute.
func (p *Parser) Field() Field {
	at := p.Rest()
	name := p.Word()
	written := at[:len(at)-len(p.rest)] // event."name" is an attribute, unlike event.name
	f := Field{Intrinsic: Intrinsic(name)}
	if alias := aliases[written]; alias != "" {
		f.Intrinsic = alias
	}

	if !slices.Contains(intrinsics[p.signal], f.Intrinsic) {
		scope, key, _ := strings.Cut(name, ".")
		if f = (Field{Scope: Scope(scope), Key: key}); key == "" || !slices.Contains(scopes[p.signal], f.Scope) {
			var forms []string
			for _, s := range scopes[p.signal] {
				forms = append(forms, string(s)+".…")
			}

			p.Fail(at, "%q is not supported; fields are %s", name, strings.Join(append(forms, Intrinsics(p.signal)...), ", "))
		}
	}

	if !slices.Contains(p.fields, f) {
		p.fields = append(p.fields, f)
	}

	return f
}

// isDelimiter reports whether r ends an unquoted name.
func isDelimiter(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("{}()=~!<>&|^,", r) }

// Word parses a name, parts of which may be quoted.
func (p *Parser) Word() string {
	var out strings.Builder
	for p.Rest(); p.rest != ""; {
		switch r, size := utf8.DecodeRuneInString(p.rest); {
		case r == '"':
			out.WriteString(p.quoted())
		case isDelimiter(r):
			return out.String()
		default:
			out.WriteRune(r)

			p.rest = p.rest[size:]
		}
	}
	return out.String()
}

func (p *Parser) atQuote() bool {
	return strings.HasPrefix(p.Rest(), `"`) || strings.HasPrefix(p.rest, "`")
}

// quoted parses a string literal.
func (p *Parser) quoted() string {
	quote, err := strconv.QuotedPrefix(p.rest)
	if err != nil {
		p.Fail(p.rest, "unterminated string or invalid escape")
	}

	text, _ := strconv.Unquote(quote) // validated by QuotedPrefix
	p.rest = p.rest[len(quote):]
	return text
}

// Value parses a literal. It returns the zero Value for nil.
func (p *Parser) Value() Value {
	if p.atQuote() {
		return String(p.quoted())
	}

	at := p.rest
	word := p.Word()
	switch {
	case word == "true" || word == "false":
		return Value{Type: TypeBool, Bool: word == "true"}
	case word == "nil":
		return Value{}
	case word == "text" && p.Accept("(") && p.atQuote():
		v := Text(p.quoted())
		if !p.Accept(")") {
			p.Fail(p.rest, "want )")
		}
		return v
	}
	if v, ok := Keyword(word); ok {
		return v
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil {
		return Value{Type: TypeInt, Int: n}
	}
	if x, err := strconv.ParseFloat(word, 64); err == nil && !math.IsNaN(x) && !math.IsInf(x, 0) {
		return Value{Type: TypeDouble, Double: x}
	}

	d, err := time.ParseDuration(word)
	if err != nil {
		p.Fail(at, "%q, want a quoted string, a number, a duration such as 20ms, true, false, nil, a status or a span kind", word)
	}
	return Duration(d)
}
