// Package wordmatch searches error and log messages without matching inside a word.
//
// The \b of regular expressions is too strict for such text, because SQLTimeoutException and lock_timeout
// contain the word "timeout". Without \b, (?i)ENOTFOUND matches FileNotFoundError.
package wordmatch

import (
	"regexp"
	"strings"
)

// Pattern is a regular expression whose matches must not begin inside a word. They may end anywhere, so
// "cancel" matches "canceled". It is safe for concurrent use.
type Pattern struct{ re *regexp.Regexp }

// MustCompile is like regexp.MustCompile.
func MustCompile(expr string) *Pattern { return &Pattern{re: regexp.MustCompile(expr)} }

// UnmarshalText compiles a regular expression.
func (p *Pattern) UnmarshalText(expr []byte) (err error) {
	p.re, err = regexp.Compile(string(expr))
	return err
}

// MatchString reports whether text contains a match.
func (p *Pattern) MatchString(text string) bool {
	for start := 0; ; start++ {
		match := p.re.FindStringIndex(text[start:])
		if match == nil {
			return false
		}

		start += match[0]
		if !IsInsideWord(text, start) {
			return true
		}
	}
}

// IsInsideWord reports whether byte i of text continues an ASCII word or number. A capital letter never
// does, as in ConnectionRefusedError and ECONNREFUSED.
func IsInsideWord[T string | []byte](text T, i int) bool {
	if i == 0 || i >= len(text) {
		return false
	}

	previous := text[i-1]
	followsEscape := i >= 2 && text[i-2] == '\\' && strings.IndexByte("nrt", previous) >= 0
	return !followsEscape && isAlphanumeric(previous) && (isLower(text[i]) || isDigit(text[i]))
}

// ContainsName reports whether text contains name other than as a part of a longer name, which may have
// underscores and hyphens.
func ContainsName(text, name string) bool {
	for start := 0; start < len(text); start++ {
		i := strings.Index(text[start:], name)
		if i < 0 {
			return false
		}

		start += i
		before := strings.TrimRight(text[:start], "-_")
		after := strings.TrimLeft(text[start+len(name):], "-_")

		hasPrefix := before != "" && isAlphanumeric(before[len(before)-1])
		hasSuffix := after != "" && isAlphanumeric(after[0])
		if !hasPrefix && !hasSuffix {
			return true
		}
	}
	return false
}

func isLower(c byte) bool { return 'a' <= c && c <= 'z' }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isAlphanumeric(c byte) bool { return isLower(c) || isDigit(c) || 'A' <= c && c <= 'Z' }
