package importer

import (
	"fmt"
	"regexp"
	"strings"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// ottl translates OTTL conditions to a CEL condition that matches if any of them is true for a span
// or span event. It supports comparisons of span fields, and, or, not, IsMatch and IsRootSpan.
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

func (s *ottlParser) unknown() error {
	if len(s.tokens) == 0 {
		return fmt.Errorf("%q: unexpected end of condition", s.source)
	}
	return fmt.Errorf("%q: %s is unsupported", s.source, s.tokens[0])
}

// accept consumes the next token if it equals token.
func (s *ottlParser) accept(token string) bool {
	if len(s.tokens) == 0 || s.tokens[0] != token {
		return false
	}
	s.tokens = s.tokens[1:]
	return true
}

func (s *ottlParser) join(word, operator string, next func() (string, error)) (string, error) {
	var parts []string
	for {
		part, err := next()
		if err != nil {
			return "", err
		}
		if parts = append(parts, part); !s.accept(word) {
			break
		}
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return "(" + strings.Join(parts, operator) + ")", nil
}

func (s *ottlParser) negation() (string, error) {
	if s.accept("not") {
		cel, err := s.negation()
		return "!(" + cel + ")", err
	}
	if s.accept("(") {
		cel, err := s.join("or", " || ", func() (string, error) { return s.join("and", " && ", s.negation) })
		if err == nil && !s.accept(")") {
			err = s.unknown()
		}
		return cel, err
	}
	return s.comparison()
}

func (s *ottlParser) comparison() (string, error) {
	left, err := s.operand()
	if err != nil {
		return "", err
	}
	if len(s.tokens) == 0 || !strings.Contains("== != <= >= < >", s.tokens[0]) {
		if !left.isBool {
			return "", s.unknown()
		}
		return left.cel, nil
	}
	operator := s.tokens[0]
	s.tokens = s.tokens[1:]
	right, err := s.operand()
	if err != nil {
		return "", err
	}
	if left.enum != nil {
		word, known := left.enum[right.cel]
		if !known {
			return "", fmt.Errorf("%q: %s is unsupported", s.source, right.cel)
		}
		right.cel = word
	}
	if right.null && left.exists != "" {
		if operator == "==" {
			return "!(" + left.exists + ")", nil
		}
		return left.exists, nil
	}
	if right.null || right.exists != "" || right.enum != nil {
		return "", fmt.Errorf("%q: %s is unsupported as a right operand", s.source, right.cel)
	}
	equal := operator
	if operator == "!=" { // in OTTL, != is true for a missing attribute
		equal = "=="
	}
	cel := left.cel + " " + equal + " " + right.cel
	if left.exists != "" {
		cel = "(" + left.exists + " && " + cel + ")"
	}
	if operator == "!=" {
		cel = "!(" + strings.TrimSuffix(strings.TrimPrefix(cel, "("), ")") + ")"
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

func (s *ottlParser) operand() (operand, error) {
	if len(s.tokens) == 0 {
		return operand{}, s.unknown()
	}
	t := s.tokens[0]
	path, key, indexed := strings.Cut(strings.TrimSuffix(t, "]"), "[")
	self := "span"
	if s.inEvent {
		self = "event"
	}
	path = strings.TrimPrefix(path, "spanevent.")
	var found operand
	switch {
	case t[0] == '"' || t[0] == '-' || t[0] >= '0' && t[0] <= '9' || t == "true" || t == "false":
		found.cel = t
	case t == "nil":
		found.null = true
	case indexed && path == "attributes":
		found = member(self+".attributes", key)
	case indexed && path == "span.attributes":
		found = member("span.attributes", key)
	case indexed && path == "resource.attributes":
		found = member("span.resource", key)
	case path == "name":
		found.cel = self + ".name"
	case path == "span.name":
		found.cel = path
	case path == "span.kind" || path == "kind" && !s.inEvent:
		found = operand{cel: "span.kind", enum: kinds}
	case path == "span.status.code" || path == "status.code" && !s.inEvent:
		found = operand{cel: "span.status", enum: codes}
	case path == "span.status.message" || path == "status.message" && !s.inEvent:
		found.cel = "span.status_message"
	case strings.HasPrefix(t, "SPAN_KIND_") || strings.HasPrefix(t, "STATUS_CODE_"):
		found.cel = t
	case t == "IsMatch":
		s.tokens = s.tokens[1:]
		return s.match()
	case t == "IsRootSpan":
		if len(s.tokens) < 3 || s.tokens[1] != "(" || s.tokens[2] != ")" {
			return operand{}, s.unknown()
		}
		s.tokens = s.tokens[2:]
		found = operand{cel: "span.is_root", isBool: true}
	default:
		return operand{}, s.unknown()
	}
	s.tokens = s.tokens[1:]
	return found, nil
}

func member(container, key string) operand {
	return operand{cel: container + "[" + key + "]", exists: key + " in " + container}
}

// match parses the arguments of IsMatch.
func (s *ottlParser) match() (operand, error) {
	if !s.accept("(") {
		return operand{}, s.unknown()
	}
	operandExpr, err := s.operand()
	if err != nil {
		return operand{}, err
	}
	if !s.accept(",") || len(s.tokens) < 2 || s.tokens[0][0] != '"' || s.tokens[1] != ")" || operandExpr.cel == "" || operandExpr.enum != nil {
		return operand{}, s.unknown()
	}
	cel := fmt.Sprintf("string(%s).matches(%s)", operandExpr.cel, s.tokens[0])
	if operandExpr.exists != "" {
		cel = "(" + operandExpr.exists + " && " + cel + ")"
	}
	s.tokens = s.tokens[2:]
	return operand{cel: cel, isBool: true}, nil
}
