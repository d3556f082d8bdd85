package importer

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// ottl translates OTTL conditions to a CEL condition that matches if any of them is true for a span
// or span event. It supports comparisons of span fields and of the span duration with literals,
// and, or, not, IsMatch and IsRootSpan.
func ottl(spanConditions, eventConditions []string) (*samplingv1.Condition, error) {
	var parts []string
	for _, text := range spanConditions {
		cel, err := translate(text, false)
		if err != nil {
			return nil, err
		}
		parts = append(parts, cel)
	}
	for _, text := range eventConditions {
		cel, err := translate(text, true)
		if err != nil {
			return nil, err
		}
		parts = append(parts, "span.events.exists(event, "+cel+")")
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("no condition")
	}
	return inScope(samplingv1.Scope_SCOPE_SPAN, expression(strings.Join(parts, " || "))), nil
}

// token matches an OTTL string, number, path or operator.
var token = regexp.MustCompile(`^\s*("(?:[^"\\]|\\.)*"|-?\d+(?:\.\d+)?|[A-Za-z_][\w.]*(?:\["(?:[^"\\]|\\.)*"\])?|==|!=|<=|>=|[<>(),])`)

// durationTest matches a comparison of the span duration at the start of the text.
var durationTest = regexp.MustCompile(`^\s*(\(?)\s*(?:span\.)?end_time(_unix_nano)?\s*-\s*(?:span\.)?start_time(_unix_nano)?\s*(\)?)\s*([=!<>]=|[<>])\s*(?:(\d+)|Duration\("([^"]*)"\))`)

// durationPrefix starts a token that holds a translated durationTest.
const durationPrefix = "span.duration "

// durationTokens translates a match of durationTest. It returns nil if the types differ.
func durationTokens(m []string) []string {
	opening, endUnit, startUnit, closing, operator, nanos, text := m[1], m[2], m[3], m[4], m[5], m[6], m[7]
	if endUnit != "" {
		text = nanos + "ns"
	}
	d, err := time.ParseDuration(text)
	if err != nil || endUnit != startUnit || len(closing) > len(opening) {
		return nil
	}
	test := fmt.Sprintf("%s%s duration(%q)", durationPrefix, operator, d)
	if len(opening) > len(closing) {
		return []string{"(", test}
	}
	return []string{test}
}

// operand is a value in CEL.
type operand struct {
	cel string
	// exists is the presence check of an attribute.
	exists string
	// enum maps OTTL enum names and numbers to CEL literals.
	enum map[string]string
	// isBool is set if the operand is a complete condition.
	isBool bool
	null   bool
	// types lists the CEL types that a string or number literal can be ordered against.
	types string
}

// ottlParser is a recursive descent parser that emits CEL.
type ottlParser struct {
	source  string
	tokens  []string
	inEvent bool
}

func translate(text string, inEvent bool) (string, error) {
	s := &ottlParser{source: text, inEvent: inEvent}
	for rest := text; strings.TrimSpace(rest) != ""; {
		if m := durationTest.FindStringSubmatch(rest); m != nil && durationTokens(m) != nil {
			s.tokens, rest = append(s.tokens, durationTokens(m)...), rest[len(m[0]):]
			continue
		}
		m := token.FindStringSubmatch(rest)
		if m == nil {
			return "", fmt.Errorf("%q: %q is unsupported", text, strings.TrimSpace(rest))
		}
		s.tokens, rest = append(s.tokens, m[1]), rest[len(m[0]):]
	}
	cel, err := s.join("or", " || ", func() (string, error) { return s.join("and", " && ", s.negation) })
	if err == nil && len(s.tokens) > 0 {
		err = s.unknown()
	}
	return cel, err
}

func (p *ottlParser) unknown() error {
	if len(p.tokens) == 0 {
		return fmt.Errorf("%q: unexpected end of condition", p.source)
	}
	return fmt.Errorf("%q: %s is unsupported", p.source, p.tokens[0])
}

// accept consumes the next token if it equals token.
func (p *ottlParser) accept(token string) bool {
	if len(p.tokens) == 0 || p.tokens[0] != token {
		return false
	}
	p.tokens = p.tokens[1:]
	return true
}

func (p *ottlParser) join(word, operator string, next func() (string, error)) (string, error) {
	var parts []string
	for {
		part, err := next()
		if err != nil {
			return "", err
		}
		if parts = append(parts, part); !p.accept(word) {
			break
		}
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return "(" + strings.Join(parts, operator) + ")", nil
}

func (p *ottlParser) negation() (string, error) {
	if p.accept("not") {
		cel, err := p.negation()
		return "!(" + cel + ")", err
	}
	if p.accept("(") {
		cel, err := p.join("or", " || ", func() (string, error) { return p.join("and", " && ", p.negation) })
		if err == nil && !p.accept(")") {
			err = p.unknown()
		}
		return cel, err
	}
	return p.comparison()
}

func (p *ottlParser) comparison() (string, error) {
	left, err := p.operand()
	if err != nil {
		return "", err
	}
	if len(p.tokens) == 0 || !strings.Contains("== != <= >= < >", p.tokens[0]) {
		if !left.isBool {
			return "", p.unknown()
		}
		return left.cel, nil
	}
	operator := p.tokens[0]
	p.tokens = p.tokens[1:]
	right, err := p.operand()
	if err != nil {
		return "", err
	}
	ordered := operator != "==" && operator != "!="
	if ordered && (left.enum != nil || right.types == "") {
		return "", fmt.Errorf("%q: %s is supported only with string and number literals", p.source, operator)
	}
	if left.enum != nil {
		word, known := left.enum[right.cel]
		if !known {
			return "", fmt.Errorf("%q: %s is unsupported", p.source, right.cel)
		}
		right.cel = word
	}
	if right.null && left.exists != "" {
		if operator == "==" {
			return "!(" + left.exists + ")", nil
		}
		return "(" + left.exists + ")", nil
	}
	if right.null || right.exists != "" || right.enum != nil {
		return "", fmt.Errorf("%q: %s is unsupported as a right operand", p.source, right.cel)
	}
	equal := operator
	if operator == "!=" { // in OTTL, != is true for a missing attribute
		equal = "=="
	}
	cel := left.cel + " " + equal + " " + right.cel
	if left.exists != "" {
		if ordered { // different types compare as false in OTTL but are an error in CEL
			cel = "type(" + left.cel + ") in [" + right.types + "] && " + cel
		}
		cel = "(" + left.exists + " && " + cel + ")"
	}
	if operator == "!=" {
		cel = "!(" + cel + ")"
	}
	return cel, nil
}

var (
	kinds = map[string]string{
		"SPAN_KIND_UNSPECIFIED": `"unspecified"`, "SPAN_KIND_INTERNAL": `"internal"`, "SPAN_KIND_SERVER": `"server"`,
		"SPAN_KIND_CLIENT": `"client"`, "SPAN_KIND_PRODUCER": `"producer"`, "SPAN_KIND_CONSUMER": `"consumer"`,
		"0": `"unspecified"`, "1": `"internal"`, "2": `"server"`, "3": `"client"`, "4": `"producer"`, "5": `"consumer"`,
	}
	codes = map[string]string{
		"STATUS_CODE_UNSET": `"unset"`, "STATUS_CODE_OK": `"ok"`, "STATUS_CODE_ERROR": `"error"`, "0": `"unset"`, "1": `"ok"`, "2": `"error"`,
	}
)

func (p *ottlParser) operand() (operand, error) {
	if len(p.tokens) == 0 {
		return operand{}, p.unknown()
	}
	t := p.tokens[0]
	path, key, indexed := strings.Cut(strings.TrimSuffix(t, "]"), "[")
	self := "span"
	if p.inEvent {
		self, path = "event", strings.TrimPrefix(path, "spanevent.")
	}
	var found operand
	switch {
	case t[0] == '"':
		found = operand{cel: t, types: "string"}
	case t[0] == '-' || t[0] >= '0' && t[0] <= '9':
		found = operand{cel: t, types: "int, double"}
	case t == "true" || t == "false" || strings.HasPrefix(t, durationPrefix):
		found = operand{cel: t, isBool: true}
	case t == "nil":
		found.null = true
	case indexed && path == "attributes":
		found = member(self+".attributes", key)
	case indexed && path == "span.attributes":
		found = member("span.attributes", key)
	case indexed && path == "resource.attributes":
		found = member("span.resource", key)
	case indexed:
		return operand{}, p.unknown()
	case path == "name":
		found.cel = self + ".name"
	case path == "span.name":
		found.cel = path
	case path == "span.kind" || path == "kind" && !p.inEvent:
		found = operand{cel: "span.kind", enum: kinds}
	case path == "span.status.code" || path == "status.code" && !p.inEvent:
		found = operand{cel: "span.status", enum: codes}
	case path == "span.status.message" || path == "status.message" && !p.inEvent:
		found.cel = "span.status_message"
	case strings.HasPrefix(t, "SPAN_KIND_") || strings.HasPrefix(t, "STATUS_CODE_"):
		found.cel = t
	case t == "IsMatch":
		p.tokens = p.tokens[1:]
		return p.match()
	case t == "IsRootSpan":
		if len(p.tokens) < 3 || p.tokens[1] != "(" || p.tokens[2] != ")" {
			return operand{}, p.unknown()
		}
		p.tokens = p.tokens[2:]
		found = operand{cel: "!span.has_parent", isBool: true}
	default:
		return operand{}, p.unknown()
	}
	p.tokens = p.tokens[1:]
	return found, nil
}

func member(container, key string) operand {
	value := container + "[" + key + "]"
	return operand{cel: value, exists: key + " in " + container + " && " + value + " != null"}
}

// match parses the arguments of IsMatch.
func (p *ottlParser) match() (operand, error) {
	if !p.accept("(") {
		return operand{}, p.unknown()
	}
	operandExpr, err := p.operand()
	if err != nil {
		return operand{}, err
	}
	if !p.accept(",") || len(p.tokens) < 2 || p.tokens[0][0] != '"' || p.tokens[1] != ")" || operandExpr.cel == "" || operandExpr.enum != nil {
		return operand{}, p.unknown()
	}
	cel := fmt.Sprintf("text(%s).matches(%s)", operandExpr.cel, p.tokens[0])
	if operandExpr.exists != "" {
		cel = "(" + operandExpr.exists + " && " + cel + ")"
	}
	p.tokens = p.tokens[2:]
	return operand{cel: cel, isBool: true}, nil
}
