// Package traceql parses and evaluates TraceQL span queries:
//
//	{ resource.service.name = "cart" && duration > 1s } | select(span.user)
//	{ kind = server } >> { event.exception.type = "Timeout" } | by(name) | count() > 2
//
// It supports attributes in all scopes, the fields listed by Intrinsic, structural operators (> >>
// < << ~ and their ! and & variants), by, coalesce, select and aggregates. An unscoped attribute is
// looked up on the span, then its resource, then its events.
//
// Comparisons follow Tempo: a missing value or one of a different type is neither equal nor
// unequal, regular expressions are anchored, any event or link may match, and && and || have equal
// precedence. Array elements are not compared. Unsupported syntax, such as metrics and arithmetic,
// is an error.
package traceql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// Query is a parsed query. The zero Query matches every span. It is safe for concurrent use.
type Query struct {
	stage
	fields []field // distinct referenced fields
}

// condition is a span predicate.
type condition struct {
	match func(*lookup.Span) bool
	// prefilter adds the assembly filters implied by the predicate.
	prefilter []func(*assemblyv1.SearchTracesRequest)
	// trace, if set, is the only trace ID that can match.
	trace string
}

// Find returns the spansets that the query selects from a trace, or nil.
func (q *Query) Find(trace []lookup.Span) []lookup.Set {
	all := make([]int, len(trace))
	for i := range all {
		all[i] = i
	}
	return q.apply(trace, []lookup.Set{{Spans: all}})
}

// All reports whether the query matches every span.
func (q *Query) All() bool { return q.run == nil }

// Trace returns the only trace ID that can match, or "" if the query does not restrict it.
func (q *Query) Trace() string { return q.trace }

// Narrow adds the filters implied by the query to r.
func (q *Query) Narrow(r *assemblyv1.SearchTracesRequest) { narrow(r, q.prefilter) }

// maxLength bounds the text of a query, in bytes.
const maxLength = 16 << 10

// Parse parses a query. Errors include a 1-based character position.
func Parse(text string) (*Query, error) {
	if len(text) > maxLength {
		return nil, fmt.Errorf("%d bytes, want at most %d", len(text), maxLength)
	}
	p := parser{text: text, rest: text}
	q := &Query{stage: p.pipeline()}
	if p.accept(""); p.rest != "" && !mostRecentHint.MatchString(p.rest) {
		p.fail(p.rest, "want an operator and { … }, or | and a stage")
	}
	q.fields = p.fields
	return q, p.err
}

// parser is a recursive descent parser.
type parser struct {
	text, rest string
	fields     []field
	err        error // first error; parsing stops after it
	grouped    bool  // after by(), there may be one spanset per span
}

// fail records an error at the position where the remaining input is at.
func (p *parser) fail(at, format string, args ...any) {
	if p.err == nil {
		place := utf8.RuneCountInString(p.text[:len(p.text)-len(at)]) + 1
		p.err = fmt.Errorf("character %d: %s", place, fmt.Sprintf(format, args...))
	}
	p.rest = ""
}

// accept skips whitespace and consumes token if it is next.
func (p *parser) accept(token string) bool {
	p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace)
	rest, ok := strings.CutPrefix(p.rest, token)
	if ok {
		p.rest = rest
	}
	return ok
}

// mostRecentHint matches a hint that can be ignored because results are always newest first.
var mostRecentHint = regexp.MustCompile(`^with\s*\(\s*most_recent\s*=\s*true\s*\)\s*$`)

// conditions parses conditions joined by && and ||, which have equal precedence.
func (p *parser) conditions() condition {
	c := p.condition()
	for {
		switch {
		case p.accept("&&"):
			a, b := c, p.condition()
			c = condition{func(s *lookup.Span) bool { return a.match(s) && b.match(s) }, slices.Concat(a.prefilter, b.prefilter), cmp.Or(a.trace, b.trace)}
		case p.accept("||"):
			a, b := c, p.condition()
			c = condition{match: func(s *lookup.Span) bool { return a.match(s) || b.match(s) }}
		default:
			return c
		}
	}
}

func (p *parser) condition() condition {
	if p.accept("(") {
		c := p.conditions()
		if !p.accept(")") {
			p.fail(p.rest, "want &&, || or )")
		}
		return c
	}
	f := p.field()
	if op := p.operator(); op != "" {
		return p.compare(f, op)
	}
	p.fail(p.rest, "want one of = != < <= > >= =~ !~ after %s", f.name)
	return condition{}
}

// operator parses an optional comparison operator.
func (p *parser) operator() string {
	for _, op := range []string{"=~", "!~", "!=", "<=", ">=", "=", "<", ">"} {
		if p.accept(op) {
			return op
		}
	}
	return ""
}

// delimiters end an unquoted name.
const delimiters = "{}()=~!<>&|^,"

// word parses a name, parts of which may be quoted.
func (p *parser) word() string {
	p.accept("")
	var out strings.Builder
	for p.rest != "" {
		r, size := utf8.DecodeRuneInString(p.rest)
		switch {
		case r == '"':
			out.WriteString(p.quoted())
			continue
		case unicode.IsSpace(r) || strings.ContainsRune(delimiters, r):
			return out.String()
		}
		out.WriteRune(r)
		p.rest = p.rest[size:]
	}
	return out.String()
}

// quoted parses a string literal.
func (p *parser) quoted() string {
	quote, err := strconv.QuotedPrefix(p.rest)
	if err != nil {
		p.fail(p.rest, "unterminated string or invalid escape")
	}
	text, _ := strconv.Unquote(quote) // validated by QuotedPrefix
	p.rest = p.rest[len(quote):]
	return text
}

// keyword is a status or kind literal.
type keyword string

// keywords maps each keyword to its intrinsic.
var keywords = map[keyword]string{
	"error": "status", "ok": "status", "unset": "status",
	"unspecified": "kind", "internal": "kind", "server": "kind", "client": "kind", "producer": "kind", "consumer": "kind",
}

// literal parses a value. Durations are returned in nanoseconds.
func (p *parser) literal() any {
	if p.accept(""); strings.HasPrefix(p.rest, `"`) || strings.HasPrefix(p.rest, "`") {
		return p.quoted()
	}
	at := p.rest
	text := p.word()
	switch text {
	case "true", "false":
		return text == "true"
	case "nil":
		return nil
	}
	if keywords[keyword(text)] != "" {
		return keyword(text)
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil {
		return f
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		p.fail(at, "%q, want a quoted string, a number, a duration such as 20ms, true, false, nil, a status or a span kind", text)
	}
	return int64(d)
}
