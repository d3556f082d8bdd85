// Package fold implements fast ASCII case folding for case-insensitive search.
package fold

import (
	"encoding/binary"
	"strings"
	"unicode"
)

// Lower returns text in lower case, except for letters such as İ, whose lower case is ASCII. Append
// does not change those, so a search for their lower case would not find them.
func Lower(text string) string { return strings.Map(LowerRune, text) }

// LowerRune is like Lower for one character.
func LowerRune(r rune) rune {
	lower := unicode.ToLower(unicode.ToUpper(r)) // σ and ς have the same upper case
	if r > unicode.MaxASCII && lower <= unicode.MaxASCII {
		return r
	}
	return lower
}

// IsASCII reports whether text is pure ASCII, in which case Append suffices to match it.
func IsASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return false
		}
	}
	return true
}

const ones = 0x0101010101010101

// Append appends b to dst with ASCII letters in lower case. It processes eight bytes at a time with
// the range test from Anderson, "Bit Twiddling Hacks", which sets the high bit of each capital.
func Append(dst, b []byte) []byte {
	for ; len(b) >= 8; b = b[8:] {
		x := binary.LittleEndian.Uint64(b)
		low := x & (0x7f * ones)
		capital := (low + (0x80-'A')*ones) &^ (low + (0x7f-'Z')*ones) &^ x & (0x80 * ones)
		dst = binary.LittleEndian.AppendUint64(dst, x|capital>>2)
	}

	for _, c := range b {
		if 'A' <= c && c <= 'Z' {
			c |= 0x20
		}

		dst = append(dst, c)
	}
	return dst
}
