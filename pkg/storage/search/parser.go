package search

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// term is an operand of a conjunction.
type term struct {
	// at is the input from the start of the term, for error positions.
	at      string
	expr    filter.Expr
	negated bool
	// field and value are set for an equality with a built-in field, and for text.
	field, value string
	// anySpan is set if the term need not be satisfied by the same span as the others.
	anySpan bool
	// topLevel, if set, names a value that expr does not fully express. Such a term cannot be negated
	// or be part of a disjunction.
	topLevel string
	// templates is set, instead of expr, for a term that selects the records of some templates.
	templates []drain.ID
}

// condition returns the term as a condition on one span or record.
func (t term) condition() filter.Expr {
	if t.negated {
		return filter.Not{Expr: t.expr}
	}
	return t.expr
}

// parser is a recursive descent parser. NOT binds tighter than AND, and AND tighter than OR.
type parser struct {
	*filter.Parser
	signal  otlp.Signal
	nesting int
}

func parse(signal otlp.Signal, text string) (*parser, []term) {
	p := &parser{Parser: filter.NewParser(signal, text), signal: signal}
	if p.Rest() == "" {
		return p, nil
	}

	terms := p.disjunction()
	if p.Rest() != "" {
		p.Fail(p.Rest(), "unexpected closing parenthesis")
	}
	return p, terms
}

func (p *parser) disjunction() []term {
	at := p.Rest()

	alternatives := [][]term{p.conjunction()}
	for p.acceptOr() {
		alternatives = append(alternatives, p.conjunction())
	}

	if len(alternatives) == 1 {
		return alternatives[0]
	}

	if t, ok := unionOfTemplates(alternatives); ok {
		return []term{t}
	}

	var operands []filter.Expr

	anySpan := true

	for _, terms := range alternatives {
		if len(terms[0].templates) > 0 {
			p.Fail(terms[0].at, "a template cannot be combined with OR, except with other templates")
		}

		operand := p.combine(terms, "combined with OR")
		operands = append(operands, operand.expr)
		anySpan = anySpan && operand.anySpan
	}

	return []term{{at: at, expr: filter.AnyOf(operands...), anySpan: anySpan}}
}

// unionOfTemplates joins alternatives into one term. It returns false unless each selects only templates.
func unionOfTemplates(alternatives [][]term) (term, bool) {
	union := alternatives[0][0]
	union.templates = nil

	for _, terms := range alternatives {
		if len(terms) > 1 || len(terms[0].templates) == 0 {
			return term{}, false
		}

		union.templates = append(union.templates, terms[0].templates...)
	}

	return union, true
}

func (p *parser) acceptOr() bool { return p.Accept("||") || p.acceptKeyword("OR") }

func (p *parser) conjunction() []term {
	terms := p.unary()
	for !p.atConjunctionEnd() {
		_ = p.Accept("&&") || p.acceptKeyword("AND")
		terms = append(terms, p.unary()...)
	}

	return terms
}

// atConjunctionEnd reports whether the input ends, or an OR or a closing parenthesis is next.
func (p *parser) atConjunctionEnd() bool {
	atOr := p.atKeyword("OR") || p.hasPrefix("||")
	return p.Rest() == "" || atOr || p.hasPrefix(")")
}

// combine joins a conjunction into one term, for use as the operand of OR or NOT.
func (p *parser) combine(terms []term, usage string) term {
	var operands []filter.Expr
	for _, t := range terms {
		anySpanInGroup := t.anySpan && len(terms) > 1
		switch {
		case t.topLevel != "":
			p.Fail(t.at, "%s cannot be %s", t.topLevel, usage)
		case p.signal == otlp.SignalTraces && (t.negated || anySpanInGroup):
			p.Fail(t.at, "this condition applies to all spans of a trace, so its group cannot be %s; use TraceQL", usage)
		}

		operands = append(operands, t.condition())
	}

	return term{at: terms[0].at, expr: filter.AllOf(operands...), anySpan: terms[0].anySpan}
}

// unary returns at least one term, even after an error.
func (p *parser) unary() []term {
	at := p.Rest()
	if p.nesting++; p.nesting > maxNesting {
		p.Fail(at, "conditions are nested more than %d deep", maxNesting)
	}
	defer func() { p.nesting-- }()

	switch {
	case p.acceptKeyword("NOT"), negationPrefix.MatchString(p.Rest()) && p.Accept(at[:1]):
		terms := p.unary()
		t := terms[0]
		if len(terms) > 1 || t.topLevel != "" {
			t = p.combine(terms, "negated")
		}

		t.at, t.negated = at, !t.negated
		return []term{t}
	case p.Accept("("):
		terms := p.disjunction()
		if !p.Accept(")") {
			p.Fail(at, "missing closing parenthesis")
		}
		return terms
	case p.Accept("{"):
		return []term{p.spanset(at)}
	}
	return []term{p.term()}
}

// maxNesting leaves room below filter.MaxDepth: each level can add an Or and an And.
const maxNesting = 12

var negationPrefix = regexp.MustCompile(`^(![^=~]|-[\pL"'(.])`)

// spanset parses a TraceQL spanset filter after its opening brace.
func (p *parser) spanset(at string) term {
	if p.signal == otlp.SignalLogs {
		p.Fail(at, `LogQL is not supported; write conditions without braces, as in service=cart "timeout"`)
	}

	t := term{at: at, anySpan: true, expr: filter.Exists{Field: filter.Field{Intrinsic: filter.Name}}}
	if !p.Accept("}") {
		if t.expr = p.Expr(); !p.Accept("}") {
			p.Fail(p.Rest(), "want &&, || or }")
		}
	}
	if rest := p.Rest(); spansetOperator.MatchString(rest) {
		p.Fail(rest, "structural operators and pipelines are supported only in lists of traces, and only if the whole query is TraceQL")
	}
	return t
}

var (
	spansetOperator = regexp.MustCompile(`^([!&]?[<>~]|\|([^|]|$))`)
	// A word ends at a space, a quote, a bracket or an operator, but includes a route such as /users/{id}.
	wordPattern     = regexp.MustCompile("^(?:/\\{\\w+\\}|[^\\s\"`(){}=<>!~|&]|&[^&\\s]|!(?:\\s|$))+")
	operatorPattern = regexp.MustCompile(`^[=<>!~]*[=<>~]`)
	// An unquoted value can contain operators, as in url.query=a=1.
	valuePattern = regexp.MustCompile(`^(?:[^\s()|&]|&[^&\s])+`)
	// slashPattern matches a regular expression between slashes.
	slashPattern = regexp.MustCompile(`^/.*[.*+\\[].*/$`)
	// colonPattern matches the key:value syntax of other products.
	colonPattern = regexp.MustCompile(`^([\pL_][\w.]*):([^/].*)?$`)
)

// term parses a comparison or text.
func (p *parser) term() term {
	at := p.Rest()
	if p.atKeyword("AND") || p.atKeyword("OR") {
		p.Fail(at, "want a condition before AND or OR; put the word in quotes to search for it")
	}

	key, quoted := p.token(wordPattern)
	if key == "" && p.hasPrefix("|") {
		p.Fail(at, "pipelines are not supported; separate conditions with spaces")
	}
	if key == "" {
		p.Fail(at, "want a condition such as service=cart, or text to search for")
	}
	if operatorPattern.MatchString(p.Rest()) {
		t := p.comparison(operand{at, key, quoted})
		t.at = at
		return t
	}
	if !quoted {
		p.rejectOtherSyntax(at, key)
	}
	return p.text(operand{at, key, quoted})
}

// rejectOtherSyntax fails if an unquoted word is probably not meant as text.
func (p *parser) rejectOtherSyntax(at, word string) {
	isField := func(name string) bool { return p.builtin(name) != "" || strings.Contains(name, ".") }
	m, next := colonPattern.FindStringSubmatch(word), strings.ToLower(wordPattern.FindString(p.Rest()))
	switch {
	case m != nil && isField(m[1]):
		value := cmp.Or(m[2], "VALUE")
		p.Fail(at, "write %s=%s to compare a field, or put the text in quotes", m[1], value)
	case next == "in" && strings.HasPrefix(strings.TrimSpace(p.Rest()[len(next):]), "("):
		p.Fail(p.Rest(), "IN is not supported; write %[1]s=a OR %[1]s=b", word)
	case isField(word) && slices.Contains([]string{"contains", "like", "matches", "exists"}, next):
		p.Fail(p.Rest(), "%s is not an operator; write %s=*text*, or put the text in quotes", next, word)
	case strings.EqualFold(word, "not") && p.Rest() != "":
		p.Fail(at, "write NOT to exclude the next condition, or put the text in quotes")
	case slashPattern.MatchString(word):
		p.Fail(at, `write message=~"…" for a regular expression, or put the text in quotes`)
	case strings.ContainsAny(word, typographicQuotes):
		p.Fail(at, `want straight quotes (")`)
	}
}

const typographicQuotes = "“”„‘"

// operand is a key or a value with its position.
type operand struct {
	at, text string
	quoted   bool
}

var operators = []string{"=", "!=", "<", "<=", ">", ">=", "=~", "!~"}

// comparison parses an operator and a value.
func (p *parser) comparison(key operand) term {
	at := p.Rest()
	op := operatorPattern.FindString(at)
	if p.Accept(op); op == "==" {
		op = "="
	} else if !slices.Contains(operators, op) {
		p.Fail(at, "unknown operator %s; want one of %s", op, strings.Join(operators, " "))
	}

	value := operand{at: p.Rest()}
	spaced := strings.TrimSpace(at[:len(at)-len(value.at)]) != at[:len(at)-len(value.at)]
	value.text, value.quoted = p.token(valuePattern)
	switch {
	case value.quoted:
	case value.text == "", spaced && strings.ContainsAny(value.text, "=<>"):
		p.Fail(value.at, "want a value after %s%s", key.text, op)
	case strings.ContainsAny(value.text, typographicQuotes):
		p.Fail(value.at, `want straight quotes (")`)
	case strings.ContainsAny(value.text, `,;"`), p.adjoinsOperator(value):
		p.Fail(value.at, `put a value that contains , ; " ( or | in quotes, and separate conditions with spaces`)
	}

	var t term
	switch op {
	case "!=":
		t = p.compare(key, "=", value)
		t.negated = !t.negated
	case "!~":
		t = p.compare(key, "=~", value)
		t.negated = !t.negated
	default:
		t = p.compare(key, op, value)
	}

	if t.negated && t.topLevel != "" {
		p.Fail(key.at, "%s cannot be negated", t.topLevel)
	}

	return t
}

// adjoinsOperator reports whether ( or a single | directly follows the unquoted value just parsed.
func (p *parser) adjoinsOperator(value operand) bool {
	spaceFollows := len(p.Rest()) != len(value.at)-len(value.text)
	if spaceFollows {
		return false
	}

	atSinglePipe := p.hasPrefix("|") && !p.hasPrefix("||")
	return p.hasPrefix("(") || atSinglePipe
}

// token parses a quoted string or the text that matches pattern.
func (p *parser) token(pattern *regexp.Regexp) (text string, quoted bool) {
	at := p.Rest()
	if at == "" || !strings.ContainsRune("\"'`", rune(at[0])) {
		text = pattern.FindString(at)
		p.Accept(text)
		return text, false
	}

	var out strings.Builder
	for i, quote := 1, at[0]; i < len(at); i++ {
		precedesEscapable := i+1 < len(at) && escapes[at[i+1]] != 0
		switch c := at[i]; {
		case c == quote:
			p.Accept(at[:i+1])
			return out.String(), true
		case c == '\\' && quote != '`' && precedesEscapable:
			i++
			out.WriteByte(escapes[at[i]])
		default: // other backslashes are kept for regular expressions
			out.WriteByte(c)
		}
	}

	p.Fail(at, "missing closing quote")
	return "", true
}

var escapes = map[byte]byte{'"': '"', '\'': '\'', '\\': '\\', 'n': '\n', 'r': '\r', 't': '\t'}

func (p *parser) hasPrefix(s string) bool { return strings.HasPrefix(p.Rest(), s) }

// atKeyword reports whether a keyword is next. AND and OR may have any case. NOT must be in upper
// case, because "not found" is more often meant as text.
func (p *parser) atKeyword(keyword string) bool {
	word := wordPattern.FindString(p.Rest())
	if keyword == "NOT" {
		return word == keyword
	}
	return strings.EqualFold(word, keyword)
}

func (p *parser) acceptKeyword(keyword string) bool {
	return p.atKeyword(keyword) && p.Accept(p.Rest()[:len(keyword)])
}
