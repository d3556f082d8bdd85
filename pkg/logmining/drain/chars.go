package drain

import "strings"

// class is a set of byte classes. The class of a word is the union of the classes of its bytes.
type class uint16

const (
	lower  class = 1 << iota // also bytes of two-byte runes
	upper                    // A to Z
	digit                    // 0 to 9
	nonHex                   // any word byte except hex digits
	dot                      // .
	slash                    // / and \
	atSign                   // @
	symbol                   // other punctuation that occurs within words
	space                    // whitespace and control characters
	wide                     // first byte of a longer rune, as in scripts written without spaces

	letter       = lower | upper
	alphanumeric = letter | digit
	wordByte     = alphanumeric | nonHex
)

// classes is a read-only lookup table for classify.
var classes = func() (table [256]class) {
	for c := range table {
		table[c] = classify(byte(c))
	}
	return table
}()

func classify(c byte) class {
	switch {
	case c <= ' ':
		return space
	case c >= 0xe0:
		return wide
	case c >= '0' && c <= '9':
		return digit
	case c >= 'a' && c <= 'f':
		return lower
	case c >= 'A' && c <= 'F':
		return upper
	case c >= 'g' && c <= 'z', c >= 0x80:
		return lower | nonHex
	case c >= 'G' && c <= 'Z':
		return upper | nonHex
	case c == '.':
		return dot | nonHex
	case c == '/', c == '\\':
		return slash | nonHex
	case c == '@':
		return atSign | nonHex
	case strings.IndexByte("_-+#$%&*~", c) >= 0:
		return symbol | nonHex
	}
	return 0
}

// byteAt returns s[i], or a space if i is out of range.
func byteAt(s string, i int) byte {
	if uint(i) < uint(len(s)) {
		return s[i]
	}
	return ' '
}

// hasClass reports whether byteAt(s, i) is in one of the classes.
func hasClass(s string, i int, c class) bool { return classes[byteAt(s, i)]&c != 0 }

// skip returns the end of the run of bytes at i that are in the given classes, and the run's class.
func skip(s string, i int, in class) (end int, union class) {
	for ; uint(i) < uint(len(s)); i++ {
		c := classes[s[i]]
		if c&in == 0 {
			break
		}

		union |= c
	}
	return i, union
}

// trimEnd returns the end of the non-empty word s[start:end] without trailing periods and hyphens.
func trimEnd(s string, start, end int) int {
	for end > start+1 && (s[end-1] == '.' || s[end-1] == '-') {
		end--
	}
	return end
}

func isOpeningBracket(c byte) bool { return c == '(' || c == '[' || c == '{' }

// previous returns the byte before i, ignoring one space.
func previous(s string, i int) byte {
	if c := byteAt(s, i-1); c != ' ' {
		return c
	}
	return byteAt(s, i-2)
}
