package playbook

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/ottlexpr"
)

// maxValueBytes limits an expanded template.
const maxValueBytes = 16 << 10

// template is text with ${…} placeholders.
type template struct {
	// literals surround the expressions, so there is one more of them.
	literals    []string
	expressions []expression
	isURL       bool
}

// compileTemplate compiles text. Each placeholder ends at the first "}".
func compileTemplate(text string) (template, error) {
	var t template
	for {
		literal, rest, found := strings.Cut(text, "${")
		t.literals = append(t.literals, literal)
		if !found {
			return t, nil
		}

		source, after, closed := strings.Cut(rest, "}")
		if closed && source == "" {
			return t, errors.New("${} must contain an expression")
		}
		if !closed {
			return t, errors.New("${ has no closing }")
		}

		e, example, err := compileExpression(source, ottlexpr.Source{Value: source})
		if err != nil {
			return t, err
		}
		if _, err := formatValue(example); example != nil && err != nil {
			return t, fmt.Errorf("${%s} %w", source, err)
		}

		t.expressions = append(t.expressions, e)
		text = after
	}
}

// compileURL compiles a URL whose placeholders, as the schema requires, follow the host. Errors do
// not quote the URL, which may contain a secret.
func compileURL(text string) (template, error) {
	t, err := compileTemplate(text)
	if err != nil {
		return t, err
	}

	t.isURL = true
	sample := strings.Join(t.literals, "x")
	if u, err := url.Parse(sample); err != nil || u.Hostname() == "" || strings.ContainsAny(sample, " #") {
		return t, errors.New("must be a valid URL without spaces or a fragment")
	}
	return t, nil
}

func (t template) expand(f facts) (string, error) {
	var b strings.Builder
	b.WriteString(t.literals[0])

	for i, e := range t.expressions {
		value, err := e.evaluate(f)
		if err == nil && t.isURL {
			value, err = escapeURL(b.String(), value)
		}
		if err != nil {
			return "", fmt.Errorf("${%s}: %w", e.source, err)
		}
		b.WriteString(value + t.literals[i+1])
		if b.Len() > maxValueBytes {
			return "", fmt.Errorf("value exceeds %d bytes", maxValueBytes)
		}
	}
	return b.String(), nil
}

// escapeURL escapes a value that follows prefix in a URL. In the path, it rejects empty and dot
// segments, because some proxies decode a path before they normalize it.
func escapeURL(prefix, value string) (string, error) {
	if !strings.Contains(prefix, "?") {
		segments := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`/\;`, r) })
		if len(segments) == 0 || slices.Contains(segments, ".") || slices.Contains(segments, "..") {
			return "", fmt.Errorf("%q is not allowed in a URL path", value)
		}
	}
	return strings.ReplaceAll(url.QueryEscape(value), "+", "%20"), nil
}
