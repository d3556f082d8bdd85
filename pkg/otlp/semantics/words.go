package semantics

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// words is a metric name, unit or attribute split into lowercase words.
type words []string

// split splits s at punctuation and at the word boundaries of camel case.
func split(s string) words {
	var b strings.Builder
	runes := []rune(s)
	for i, r := range runes {
		switch {
		case r == '%':
			b.WriteString(" percent ")
		case !unicode.IsLetter(r) && !unicode.IsDigit(r):
			b.WriteByte(' ')
		default:
			if i > 0 && startsWord(runes[i-1], runes[i:]) {
				b.WriteByte(' ')
			}
			b.WriteRune(unicode.ToLower(r))
		}
	}
	return strings.Fields(b.String())
}

func startsWord(previous rune, rest []rune) bool {
	if unicode.IsDigit(rest[0]) {
		return unicode.IsLetter(previous) && unicode.ToLower(previous) != 'p' // p90 is one word
	}
	return unicode.IsUpper(rest[0]) && (unicode.IsLower(previous) || len(rest) > 1 && unicode.IsLower(rest[1]))
}

// has reports whether w contains one of the space-separated terms or its plural. A term such as
// "response+time" requires both words.
func (w words) has(terms string) bool {
	if len(w) == 0 {
		return false
	}

	for term := range strings.FieldsSeq(terms) {
		first, second, pair := strings.Cut(term, "+")
		if w.contains(first) && (!pair || w.contains(second)) {
			return true
		}
	}
	return false
}

func (w words) contains(term string) bool {
	return slices.ContainsFunc(w, func(word string) bool {
		return word == term || len(word) == len(term)+1 && strings.TrimSuffix(word, "s") == term
	})
}

func (w words) last() words { return w[max(0, len(w)-1):] }

// quantile returns the quantile that w names, as in p95, "0.95", "latency-95" or max, or else 0.
func (w words) quantile() float64 {
	for _, word := range slices.Backward(w) {
		switch word {
		case "median":
			return 0.5
		case "max", "maximum", "p100":
			return 1
		}

		digits := strings.TrimSuffix(strings.TrimPrefix(word, "p"), "th")
		if q, err := strconv.ParseFloat("0."+digits, 64); err == nil && q >= 0.5 && q < 1 {
			return q
		}
	}
	return 0
}
