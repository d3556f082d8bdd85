package harness

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Warnings counts the warnings, errors and panics in a process's output by message.
func Warnings(output string) map[string]int {
	found := map[string]int{}
	for line := range strings.Lines(output) {
		if regexp.MustCompile(`level=(WARN|ERROR)|^(panic|fatal error): `).MatchString(line) {
			found[summarizeLine(line)]++
		}
	}
	return found
}

// summarizeLine returns the level and message of a log line, or the entire line if it has none.
func summarizeLine(line string) string {
	m := regexp.MustCompile(`level=(\w+) msg=("(?:[^"\\]|\\.)*"|\S+)`).FindStringSubmatch(line)
	if m == nil {
		return strings.TrimSpace(line)
	}
	if message, err := strconv.Unquote(m[2]); err == nil {
		return m[1] + " " + message
	}
	return m[1] + " " + m[2]
}

// FormatWarnings formats the result of Warnings for a Markdown table cell.
func FormatWarnings(found map[string]int) string {
	if len(found) == 0 {
		return "none"
	}
	var texts []string
	for _, text := range slices.Sorted(maps.Keys(found)) {
		texts = append(texts, fmt.Sprintf("%d × %s", found[text], strings.ReplaceAll(text, "|", `\|`)))
	}
	return strings.Join(texts, "; ")
}
