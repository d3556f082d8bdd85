package importer

import (
	"fmt"
	"regexp"
	"strings"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// ottl makes an expression of conditions in OpenTelemetry's transformation language, of which one has to hold for a span, or
// for an event of one. It knows comparisons, and, or, not, IsMatch and IsRootSpan, on what a span says of itself.
func ottl(ofSpan, ofEvent []string) (*samplingv1.Condition, error) {
	var parts []string
	for _, text := range ofSpan {
		cel, err := translate(text, false)
		if err != nil {
			return nil, err
		}
		parts = append(parts, cel)
	}
	for _, text := range ofEvent {
		cel, err := translate(text, true)
		if err != nil {
			return nil, err
		}
		parts = append(parts, "span.events.exists(event, "+cel+")")
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("no condition")
	}
	return of(samplingv1.Scope_SCOPE_SPAN, expression(strings.Join(parts, " || "))), nil
}

// token is a piece of OTTL: text, a number, a path with its keys, an operator.
var token = regexp.MustCompile(`^\s*("(?:[^"\\]|\\.)*"|-?\d+(?:\.\d+)?|[A-Za-z_][\w.]*(?:\["(?:[^"\\]|\\.)*"\])?|==|!=|<=|>=|[<>(),])`)

// operand is a value in CEL.
type operand struct {
	cel string
	// there is the condition that it is there, for an attribute.
	there string
	// words maps the names and numbers that OTTL compares it with to those of CEL.
	words map[string]string
	// truth tells that it is a condition by itself.
	truth bool
	null  bool
}

// sentence is what is left to translate.
type sentence struct {
	whole   string
	tokens  []string
	ofEvent bool
}

func translate(text string, ofEvent bool) (string, error) {
	s := &sentence{whole: text, ofEvent: ofEvent}
	for rest := text; strings.TrimSpace(rest) != ""; {
		m := token.FindStringSubmatch(rest)
		if m == nil {
			return "", fmt.Errorf("%q: %q is not translated", text, strings.TrimSpace(rest))
		}
		s.tokens, rest = append(s.tokens, m[1]), rest[len(m[0]):]
	}
	cel, err := s.join("or", " || ", func() (string, error) { return s.join("and", " && ", s.negation) })
	if err == nil && len(s.tokens) > 0 {
		err = s.unknown()
	}
	return cel, err
}

func (s *sentence) unknown() error {
	if len(s.tokens) == 0 {
		return fmt.Errorf("%q: it ends too early", s.whole)
	}
	return fmt.Errorf("%q: %s is not translated", s.whole, s.tokens[0])
}

// take goes on if the next token is that.
func (s *sentence) take(token string) bool {
	if len(s.tokens) == 0 || s.tokens[0] != token {
		return false
	}
	s.tokens = s.tokens[1:]
	return true
}

func (s *sentence) join(word, operator string, next func() (string, error)) (string, error) {
	var parts []string
	for {
		part, err := next()
		if err != nil {
			return "", err
		}
		if parts = append(parts, part); !s.take(word) {
			break
		}
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return "(" + strings.Join(parts, operator) + ")", nil
}

func (s *sentence) negation() (string, error) {
	if s.take("not") {
		cel, err := s.negation()
		return "!(" + cel + ")", err
	}
	if s.take("(") {
		cel, err := s.join("or", " || ", func() (string, error) { return s.join("and", " && ", s.negation) })
		if err == nil && !s.take(")") {
			err = s.unknown()
		}
		return cel, err
	}
	return s.comparison()
}

func (s *sentence) comparison() (string, error) {
	left, err := s.operand()
	if err != nil {
		return "", err
	}
	if len(s.tokens) == 0 || !strings.Contains("== != <= >= < >", s.tokens[0]) {
		if !left.truth {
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
	if left.words != nil {
		word, known := left.words[right.cel]
		if !known {
			return "", fmt.Errorf("%q: %s is not translated", s.whole, right.cel)
		}
		right.cel = word
	}
	if right.null && left.there != "" {
		if operator == "==" {
			return "!(" + left.there + ")", nil
		}
		return left.there, nil
	}
	if right.null || right.there != "" || right.words != nil {
		return "", fmt.Errorf("%q: %s is not translated on the right", s.whole, right.cel)
	}
	equal := operator
	if operator == "!=" { // also of what is not there
		equal = "=="
	}
	cel := left.cel + " " + equal + " " + right.cel
	if left.there != "" {
		cel = "(" + left.there + " && " + cel + ")"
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

func (s *sentence) operand() (operand, error) {
	if len(s.tokens) == 0 {
		return operand{}, s.unknown()
	}
	t := s.tokens[0]
	path, key, indexed := strings.Cut(strings.TrimSuffix(t, "]"), "[")
	self := "span"
	if s.ofEvent {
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
	case path == "span.kind" || path == "kind" && !s.ofEvent:
		found = operand{cel: "span.kind", words: kinds}
	case path == "span.status.code" || path == "status.code" && !s.ofEvent:
		found = operand{cel: "span.status", words: codes}
	case path == "span.status.message" || path == "status.message" && !s.ofEvent:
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
		found = operand{cel: "span.is_root", truth: true}
	default:
		return operand{}, s.unknown()
	}
	s.tokens = s.tokens[1:]
	return found, nil
}

func member(of, key string) operand {
	return operand{cel: of + "[" + key + "]", there: key + " in " + of}
}

// match reads (what, pattern).
func (s *sentence) match() (operand, error) {
	if !s.take("(") {
		return operand{}, s.unknown()
	}
	what, err := s.operand()
	if err != nil {
		return operand{}, err
	}
	if !s.take(",") || len(s.tokens) < 2 || s.tokens[0][0] != '"' || s.tokens[1] != ")" || what.cel == "" || what.words != nil {
		return operand{}, s.unknown()
	}
	cel := fmt.Sprintf("string(%s).matches(%s)", what.cel, s.tokens[0])
	if what.there != "" {
		cel = "(" + what.there + " && " + cel + ")"
	}
	s.tokens = s.tokens[2:]
	return operand{cel: cel, truth: true}, nil
}
