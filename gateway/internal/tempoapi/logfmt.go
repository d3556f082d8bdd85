package tempoapi

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

type tag struct{ key, value string }

// logfmt parses space-separated key=value pairs. Values may be quoted.
func logfmt(text string) ([]tag, error) {
	var all []tag
	for {
		text = strings.TrimLeftFunc(text, unicode.IsSpace)
		if text == "" {
			return all, nil
		}

		key, rest, ok := strings.Cut(text, "=")
		if !ok || key == "" || strings.ContainsFunc(key, unicode.IsSpace) {
			return nil, fmt.Errorf("%q, want key=value", text)
		}

		end := strings.IndexFunc(rest, unicode.IsSpace)
		if end < 0 {
			end = len(rest)
		}

		value := rest[:end]
		if quoted, err := strconv.QuotedPrefix(rest); err == nil {
			end = len(quoted)
			value, _ = strconv.Unquote(quoted) // validated by QuotedPrefix
		} else if strings.HasPrefix(rest, `"`) {
			return nil, fmt.Errorf("%q, want a closing quote", rest)
		}

		all, text = append(all, tag{key, value}), rest[end:]
	}
}
