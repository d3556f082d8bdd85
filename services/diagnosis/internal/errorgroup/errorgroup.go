// Package errorgroup groups error messages that differ only in some words.
//
// A word is variable if it varies among the messages or looks like an ID. Unlike the masks of log templates,
// this keeps a constant address or error code, which distinguishes two faults. All functions are
// deterministic and safe for concurrent use.
package errorgroup

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
)

const (
	// Wildcard stands for a variable word in a pattern.
	Wildcard = "<*>"
	// minVariants is the number of similar messages from which their differences are variables. Two messages may
	// be two errors, such as "HTTP 500" and "HTTP 503".
	minVariants = 3
	// maxLineBytes limits the part of a message that is examined.
	maxLineBytes = 300
)

// idLike matches hexadecimal and long decimal numbers, and UUIDs.
var idLike = regexp.MustCompile(`\b[0-9a-fA-F][0-9a-fA-F-]{4,}[0-9a-fA-F]\b`)

// wordPart matches a wildcard, a name, number or address, or any other character.
var wordPart = regexp.MustCompile(`<\*>|[\pL\pN_.]+|.`)

// Patterns returns the pattern of each message: its first line with Wildcard for each variable word.
func Patterns(messages []string) map[string]string {
	lines := map[string][]string{}
	for _, m := range messages {
		line := strings.Join(words(m), " ")
		lines[line] = append(lines[line], m)
	}

	var groups [][]string
	for _, line := range slices.Sorted(maps.Keys(lines)) {
		at := slices.IndexFunc(groups, func(g []string) bool { return isSimilar(g[0], line) })
		if at < 0 {
			at = len(groups)
			groups = append(groups, nil)
		}

		groups[at] = append(groups[at], line)
	}

	patterns := map[string]string{}
	for _, group := range groups {
		shared := generalize(group)

		for _, line := range group {
			pattern := line
			if len(group) >= minVariants {
				pattern = shared
			}

			for _, m := range lines[line] {
				patterns[m] = pattern
			}
		}
	}
	return patterns
}

// Covers reports whether a pattern matches every message that another pattern or message stands for.
func Covers(pattern, other string) bool {
	return slices.EqualFunc(strings.Fields(pattern), words(other), coversWord)
}

func coversWord(pattern, word string) bool {
	prefix, _, hasWildcard := strings.Cut(pattern, Wildcard)
	if !hasWildcard {
		return pattern == word
	}

	rest, hasPrefix := strings.CutPrefix(word, prefix)
	return hasPrefix && strings.HasSuffix(rest, pattern[strings.LastIndex(pattern, Wildcard)+len(Wildcard):])
}

// words returns the words of the first line of a message, with Wildcard for each ID.
func words(message string) []string {
	line, _, _ := strings.Cut(strings.TrimSpace(message), "\n")

	return strings.Fields(idLike.ReplaceAllStringFunc(truncate.Valid(line, maxLineBytes), func(word string) string {
		if !strings.ContainsAny(word, "0123456789") {
			return word
		}
		return Wildcard
	}))
}

// isSimilar reports whether two lines have the same length, and the same words in at least half of the places.
func isSimilar(a, b string) bool {
	x, y := strings.Fields(a), strings.Fields(b)
	if len(x) != len(y) {
		return false
	}

	same := 0
	for i := range x {
		if x[i] == y[i] {
			same++
		}
	}
	return 2*same >= len(x)
}

// generalize returns the pattern of some lines of equal length.
func generalize(lines []string) string {
	pattern := strings.Fields(lines[0])
	for _, line := range lines[1:] {
		for i, word := range strings.Fields(line) {
			if word != pattern[i] {
				pattern[i] = generalizeWord(pattern[i], word)
			}
		}
	}
	return strings.Join(pattern, " ")
}

// generalizeWord replaces the parts in which two words differ with one Wildcard. It keeps the equal parts at
// both ends, such as the remote address in "10.0.0.4:51234->10.0.0.5:6379".
func generalizeWord(a, b string) string {
	x, y := wordPart.FindAllString(a, -1), wordPart.FindAllString(b, -1)
	shortest := min(len(x), len(y))

	first := 0
	for first < shortest && x[first] == y[first] && x[first] != Wildcard {
		first++
	}

	last := 0
	for first+last < shortest && x[len(x)-1-last] == y[len(y)-1-last] && x[len(x)-1-last] != Wildcard {
		last++
	}
	return strings.Join(x[:first], "") + Wildcard + strings.Join(x[len(x)-last:], "")
}
