// Package truncate limits the length of UTF-8 text.
package truncate

import (
	"strings"
	"unicode/utf8"
)

// Prefix returns the longest prefix of s that has at most n bytes and does not split a rune.
func Prefix[T string | []byte](s T, n int) T {
	if len(s) <= n {
		return s
	}

	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// Valid returns the valid UTF-8 in the first n bytes of s, without retaining the rest of s.
func Valid(s string, n int) string {
	if len(s) > n {
		s = strings.Clone(s[:n])
	}
	return strings.ToValidUTF8(s, "")
}
