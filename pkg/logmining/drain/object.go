package drain

import "strings"

// findReordered returns the template that matches the JSON object p in another field order, or nil.
func (m *Miner) findReordered(p *pattern) *Template {
	if p.Form[0] != '{' {
		return nil
	}

	for _, n := range nearest(p, m.templates) {
		if form, ok := reorder(p.Form, n.Pattern.Form); ok && matchForm(n.Pattern.Form, form, nil) &&
			n.Pattern.match(parse(form, m.limits.Tokens, nil)) != nil {
			return n.Template
		}
	}
	return nil
}

// reorder returns a JSON object with its fields in the order of those of model. It reports false
// unless both are objects with the same keys.
func reorder(object, model string) (string, bool) {
	have, want := fields(object), fields(model)
	if len(have) == 0 || len(have) != len(want) {
		return "", false
	}

	for i, field := range want {
		key, _, _ := strings.Cut(field, ":")
		value, ok := findField(have, strings.TrimSpace(key))
		if !ok {
			return "", false
		}

		want[i] = key + ":" + value
	}

	return "{" + strings.Join(want, ",") + "}", true
}

// findField returns the text after the first colon of the first field with the given quoted key.
func findField(fields []string, key string) (value string, ok bool) {
	prefix := key + ":"
	for _, field := range fields {
		if strings.HasPrefix(strings.TrimSpace(field), prefix) {
			_, value, _ = strings.Cut(field, ":")
			return value, true
		}
	}
	return "", false
}

// fields returns the top-level fields of a JSON object, or nil. It does not use encoding/json because
// forms are not valid JSON.
func fields(object string) []string {
	if !strings.HasPrefix(object, "{") || !strings.HasSuffix(object, "}") {
		return nil
	}
	var out []string
	s, start := scanner{line: object}, 1
	for i := 1; i < len(object)-1; i++ {
		switch object[i] {
		case '"':
			i = max(i, s.closingQuote(i))
		case '{', '[':
			i = max(i, s.closingBracket(i))
		case ',':
			out, start = append(out, object[start:i]), i+1
		}
	}
	return append(out, object[start:len(object)-1])
}
