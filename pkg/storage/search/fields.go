package search

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// Pseudo-intrinsics, which are translated before they reach a filter.
const (
	errorField    filter.Intrinsic = "error"
	templateField filter.Intrinsic = "template"
	textField     filter.Intrinsic = "text"
)

// builtins maps the names of built-in fields to intrinsics. Any other name is an attribute.
var builtins = map[otlp.Signal]map[string]filter.Intrinsic{
	otlp.SignalTraces: {
		"service": filter.Service, "service_name": filter.Service,
		"operation": filter.Name, "name": filter.Name, "span.name": filter.Name, "span_name": filter.Name,
		"duration": filter.TraceDuration, "span.duration": filter.SpanDuration, "span:duration": filter.SpanDuration,
		"status": filter.Status, "error": errorField, "message": filter.StatusMessage,
		"kind": filter.Kind, "span.kind": filter.Kind, "event": filter.EventName,
		"root.service": filter.RootService, "root.operation": filter.RootName,
		"trace_id": filter.TraceID, "span_id": filter.SpanID,
	},
	otlp.SignalLogs: {
		"service": filter.LogService, "service_name": filter.LogService,
		"severity": filter.SeverityNumber, "level": filter.SeverityNumber,
		"body": filter.Body, "message": filter.Body, "event": filter.LogEventName, "template": templateField,
		"trace_id": filter.TraceID, "span_id": filter.SpanID,
	},
}

// builtin returns the field with a name of this syntax or of TraceQL, or "".
func (p *parser) builtin(name string) filter.Intrinsic {
	if i, ok := builtins[p.signal][strings.ToLower(name)]; ok {
		return i
	}
	if slices.Contains(filter.Intrinsics(p.signal), name) {
		return filter.Intrinsic(name)
	}
	return ""
}

// compare translates a comparison whose operator is not negated.
func (p *parser) compare(key operand, op string, value operand) term {
	i := p.builtin(key.text)
	isLogStatus := p.signal == otlp.SignalLogs && key.text == "status" && !key.quoted

	switch {
	case isLogStatus && op == "=" && slices.Contains(severities, strings.ToLower(value.text)):
		return term{expr: filter.AnyOf(p.compareAttribute(key, op, value), p.compareSeverity(op, value).expr)}
	case i == "" || key.quoted:
		return term{expr: p.compareAttribute(key, op, value)}
	case i == filter.SeverityNumber:
		return p.compareSeverity(op, value)
	case i.Type() == filter.TypeDuration:
		d, err := time.ParseDuration(value.text)
		if err != nil || op == "=~" {
			p.Fail(value.at, "%s must be compared with a number and a unit, such as 500ms or 1.5s, got %q", key.text, value.text)
		}

		return term{expr: comparison(i, filter.Op(op), filter.Duration(d))}
	case op != "=" && op != "=~":
		p.Fail(key.at, "%s does not support %s", key.text, op)
	case i == filter.Status || i == filter.Kind || i == errorField:
		return p.compareKeyword(i, key, op, value)
	case i == templateField:
		var template drain.ID
		if op != "=" || template.UnmarshalText([]byte(value.text)) != nil || template == (drain.ID{}) {
			p.Fail(value.at, "want a template ID of 16 hex digits, got %q", value.text)
		}

		return term{field: string(i), templates: []drain.ID{template}, topLevel: "a template"}
	}

	return p.compareString(i, op, value)
}

func comparison(i filter.Intrinsic, op filter.Op, v filter.Value) filter.Expr {
	return filter.Comparison{Field: filter.Field{Intrinsic: i}, Op: op, Value: v}
}

func (p *parser) compareString(i filter.Intrinsic, op string, value operand) term {
	f := filter.Field{Intrinsic: i}
	pattern, isPattern := patternOf(op, value)
	switch isMessage := (i == filter.Body || i == filter.StatusMessage) && value.text != ""; {
	case isMessage && op == "=~":
		p.regexp(f, value.at, pattern) // it must be valid by itself
		return term{expr: p.regexp(f, value.at, ".*(?:"+pattern+").*")}
	case isMessage:
		return term{expr: p.regexp(f, value.at, containing(value.text))}
	case isPattern:
		return term{expr: p.regexp(f, value.at, pattern)}
	}

	text := literal(value.text)
	t := term{field: string(i), value: text}
	switch i {
	case filter.Service, filter.LogService:
		if text == "" {
			p.Fail(value.at, "want the name of a service")
		}
		if name := entity.ServiceName(text); name != text {
			text, t.topLevel = name, "a service with a namespace or an environment"
		}
	case filter.TraceID:
		trace, err := id.ParseTrace(text)
		if text = trace.String(); err != nil {
			p.Fail(value.at, "trace_id: %v", err)
		}
	case filter.SpanID:
		span, err := id.ParseSpan(text)
		if text = span.String(); err != nil {
			p.Fail(value.at, "span_id: %v", err)
		}
	case filter.Name:
		if p.hasPrefix("/") && !value.quoted {
			p.Fail(value.at, `put an operation that contains a space in quotes, as in operation="GET /cart"`)
		}
	}

	t.expr = comparison(i, filter.Equal, filter.String(text))
	return t
}

// compareKeyword translates a status or a kind. Most successful spans have no status, so status=ok
// selects the traces without errors.
func (p *parser) compareKeyword(i filter.Intrinsic, key operand, op string, value operand) term {
	valid := map[filter.Intrinsic][]string{filter.Status: {"error", "ok"}, errorField: {"true", "false"}, filter.Kind: filter.TypeKind.Keywords()}[i]
	word := strings.ToLower(value.text)
	if op != "=" || !slices.Contains(valid, word) {
		p.Fail(value.at, "%s must equal one of %s, got %q", key.text, strings.Join(valid, ", "), value.text)
	}
	if i == filter.Kind {
		kind, _ := filter.Keyword(word)
		return term{expr: comparison(i, filter.Equal, kind), field: string(i), value: word}
	}

	failed, _ := filter.Keyword("error")
	return term{expr: comparison(filter.Status, filter.Equal, failed), negated: word != valid[0]}
}

// severities lists the OTLP severity levels. Each has four numbers, starting at 1.
var severities = []string{"trace", "debug", "info", "warn", "error", "fatal"}

func (p *parser) compareSeverity(op string, value operand) term {
	low, err := strconv.ParseInt(value.text, 10, 8)
	high := low
	if level := slices.Index(severities, strings.Replace(strings.ToLower(value.text), "warning", "warn", 1)); level >= 0 {
		low, high, err = int64(4*level+1), int64(4*level+4), nil
	}

	isSeverity := err == nil && low >= 0 && high <= 24
	if !isSeverity || op == "=~" {
		p.Fail(value.at, "severity must be compared with one of %s or a number up to 24, got %q", strings.Join(severities, ", "), value.text)
	}

	switch filter.Op(op) {
	case filter.Greater:
		low, high = high+1, 24
	case filter.GreaterOrEqual:
		high = 24
	case filter.Less:
		low, high = 0, low-1
	case filter.LessOrEqual:
		low = 0
	}

	bound := func(op filter.Op, n int64) filter.Expr {
		return comparison(filter.SeverityNumber, op, filter.Value{Type: filter.TypeInt, Int: n})
	}

	return term{expr: filter.AllOf(bound(filter.GreaterOrEqual, low), bound(filter.LessOrEqual, high))}
}

// compareAttribute compares as text, so that the type that a sender chose does not matter.
func (p *parser) compareAttribute(key operand, op string, value operand) filter.Expr {
	var alternatives []filter.Expr
	for _, f := range p.attribute(key) {
		pattern, isPattern := patternOf(op, value)
		switch {
		case op == "=" && statusClass.MatchString(value.text):
			alternatives = append(alternatives, p.regexp(f, value.at, value.text[:1]+`(\d\d|xx)`))
		case op == "=" && value.text == "*":
			alternatives = append(alternatives, filter.Exists{Field: f})
		case isPattern:
			alternatives = append(alternatives, p.regexp(f, value.at, pattern))
		case op == "=":
			alternatives = append(alternatives, filter.Comparison{Field: f, Op: filter.Equal, Value: filter.Text(literal(value.text))})
		default:
			alternatives = append(alternatives, filter.Comparison{Field: f, Op: filter.Op(op), Value: p.number(key, value)})
		}
	}
	return filter.AnyOf(alternatives...)
}

var statusClass = regexp.MustCompile(`^[1-5]xx$`)

// attribute returns the attributes that a key can refer to.
func (p *parser) attribute(key operand) []filter.Field {
	scope, rest, _ := strings.Cut(key.text, ".")
	unscoped, scoped := filter.Field{Key: key.text}, filter.Field{Scope: filter.Scope(scope), Key: rest}
	if key.quoted || rest == "" {
		return []filter.Field{unscoped}
	}

	switch traces := p.signal == otlp.SignalTraces; {
	case scoped.Scope == filter.Unscoped, scoped.Scope == filter.ScopeResource, traces && scoped.Scope == filter.ScopeSpan:
		return []filter.Field{scoped}
	case scoped.Scope == filter.ScopeInstrumentation, !traces && scoped.Scope == filter.ScopeLog,
		traces && (scoped.Scope == filter.ScopeEvent || scoped.Scope == filter.ScopeLink):
		return []filter.Field{unscoped, scoped} // keys such as log.file.name start with a scope
	}
	return []filter.Field{unscoped}
}

func (p *parser) number(key, value operand) filter.Value {
	v := filter.Text(value.text)
	if _, ok := v.Number(); !ok {
		p.Fail(value.at, "the attribute %s can be ordered only against a number, got %q", key.text, value.text)
	}
	return v
}

// patternOf returns the regular expression of =~, or of a value with wildcards.
func patternOf(op string, value operand) (string, bool) {
	if op == "=" && hasWildcard(value.text) {
		return wildcards(value.text), true
	}
	return value.text, op == "=~"
}

// escapedStar is a literal asterisk.
const escapedStar = `\*`

func hasWildcard(text string) bool {
	return strings.Count(text, "*") > strings.Count(text, escapedStar)
}

// literal returns the value of text that has no wildcards.
func literal(text string) string { return strings.ReplaceAll(text, escapedStar, "*") }

// wildcards converts text with wildcards to a regular expression.
func wildcards(text string) string {
	parts := strings.Split(text, escapedStar)
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(regexp.QuoteMeta(part), escapedStar, ".*")
	}
	return strings.Join(parts, escapedStar)
}

// containing returns a regular expression for the strings that contain text, in any case.
func containing(text string) string { return "(?i).*" + wildcards(text) + ".*" }

func (p *parser) regexp(f filter.Field, at, pattern string) filter.Regexp {
	r, err := p.Regexp(f, pattern)
	if err != nil {
		p.Fail(at, "%v", err)
	}

	r.Text = f.Intrinsic == ""
	return r
}

// textFields lists the fields that a word or phrase is searched in.
var textFields = map[otlp.Signal][]filter.Field{
	otlp.SignalTraces: {
		{Intrinsic: filter.Service},
		{Intrinsic: filter.Name},
		{Intrinsic: filter.StatusMessage},
		{Scope: filter.ScopeEvent, Key: "exception.type"},
		{Scope: filter.ScopeEvent, Key: "exception.message"},
	},
	otlp.SignalLogs: {
		{Intrinsic: filter.Body},
		{Scope: filter.ScopeLog, Key: "exception.type"},
		{Scope: filter.ScopeLog, Key: "exception.message"},
		{Scope: filter.ScopeLog, Key: "error"},
		{Scope: filter.ScopeLog, Key: "err"},
		{Scope: filter.ScopeLog, Key: "error.message"},
	},
}

// text translates a word or phrase, which matches a substring in any case.
func (p *parser) text(value operand) term {
	t := term{at: value.at, anySpan: true}
	if !hasWildcard(value.text) {
		t.field, t.value = string(textField), literal(value.text)
	}

	r := p.regexp(filter.Field{Intrinsic: filter.Body}, value.at, containing(value.text))
	var alternatives []filter.Expr
	for _, r.Field = range textFields[p.signal] {
		alternatives = append(alternatives, r)
	}
	if trace, err := id.ParseTrace(value.text); err == nil && len(value.text) == 2*len(trace) {
		alternatives, t.field = append(alternatives, comparison(filter.TraceID, filter.Equal, filter.String(trace.String()))), ""
	}

	t.expr = filter.AnyOf(alternatives...)
	return t
}
