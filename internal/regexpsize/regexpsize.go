// Package regexpsize estimates the memory of a regular expression without compiling it. Repetitions, Unicode classes
// and capture groups make that much larger than the pattern, so limiting the length of untrusted patterns is not enough.
package regexpsize

import (
	"regexp/syntax"
	"strings"
)

const (
	// These sizes include the copies made during compilation, and the state of one match.
	bytesPerInstruction, bytesPerClassRune = 256, 16
	// bytesPerClass covers the list of strings into which Prometheus expands a small character class.
	bytesPerClass = 4 << 10
	// bytesPerUnicodeClass covers the ranges of a class such as \pL.
	bytesPerUnicodeClass = 32 << 10
	// bytesPerCapture is needed for each instruction, because each thread of a match has its own positions.
	bytesPerCapture = 32
)

// Size describes a compiled regular expression.
type Size struct{ Instructions, Bytes int64 }

// ParseBytes returns the memory that is needed to parse a pattern.
func ParseBytes(pattern string) int64 {
	unicodeClasses := strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`)
	return int64(unicodeClasses)*bytesPerUnicodeClass + int64(len(pattern))*bytesPerInstruction
}

// Measure returns the size of a pattern in RE2 syntax, or the zero Size if it is invalid. If ParseBytes exceeds
// limitBytes, it returns that figure without parsing the pattern.
func Measure(pattern string, limitBytes int64) Size {
	if bytes := ParseBytes(pattern); bytes > limitBytes {
		return Size{Bytes: bytes}
	}

	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return Size{}
	}

	size := measureTree(tree)
	size.Bytes += size.Instructions * int64(tree.MaxCap()) * bytesPerCapture
	return size
}

// measureTree cannot overflow, because the parser limits nested repetitions to 1,000 copies.
func measureTree(re *syntax.Regexp) Size {
	size := Size{Instructions: 1}
	if re.Op == syntax.OpLiteral {
		size.Instructions = int64(len(re.Rune))
	}

	size.Bytes = size.Instructions * bytesPerInstruction
	if re.Op == syntax.OpCharClass {
		size.Bytes += int64(bytesPerClass + len(re.Rune)*bytesPerClassRune)
	}

	for _, sub := range re.Sub {
		subSize := measureTree(sub)
		size.Instructions += subSize.Instructions
		size.Bytes += subSize.Bytes
	}

	if re.Op == syntax.OpRepeat {
		copies := int64(max(re.Min, re.Max, 1))
		size.Instructions *= copies
		size.Bytes *= copies
	}
	return size
}
