package strictyaml

import (
	"fmt"
	"regexp"
	"sort"
	"strings"
)

var (
	errorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)
	wholeLine   = regexp.MustCompile(`[^\r\n]*(\r\n|\r|\n|$)`)

	// unquotedBrackets matches a plain value with a bracket, which ends the value inside {} and [].
	unquotedBrackets = regexp.MustCompile(`(: |[\[,])\s*[^\s"'{}\[\],:]+[{\[]`)
	// unquotedWildcard matches a plain value that would be an alias.
	unquotedWildcard = regexp.MustCompile(`(: |- |[\[,])\s*\*`)
)

// explainSyntaxError adds the line and advice to an error of parseDocuments. The parser itself names no
// line, or the line of the enclosing block.
func explainSyntaxError(text []byte, cause error) error {
	lines := wholeLine.FindAllString(string(text), -1)

	// The error is on the last line of the shortest prefix that has it.
	last := sort.Search(len(lines)-1, func(i int) bool {
		_, err := parseDocuments([]byte(strings.Join(lines[:i+1], "")))
		return err != nil && err.Error() == cause.Error()
	})

	// A plain value can continue on the next line, where the error then appears.
	previous := lines[max(last-1, 0)]
	message := errorPrefix.ReplaceAllString(cause.Error(), "")

	return fmt.Errorf("line %d: %s%s", last+1, message, advise(message, previous, lines[last]))
}

// advise returns the likely fix for a line with a syntax error, or "". It does not quote the line, which
// may have a secret.
func advise(message, previous, line string) string {
	isInsideBrackets := strings.HasPrefix(message, "did not find expected ',' or")

	switch {
	case isInsideBrackets && unquotedBrackets.MatchString(line):
		return `; quote a value that contains { or [, as in "/orders/{id}"`
	case unquotedWildcard.MatchString(line):
		return `; quote a value that begins with *, as in "*-canary"`
	case strings.HasPrefix(line, "```"):
		return "; remove the Markdown code fence"
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "; indent with spaces, not tabs"
	case strings.Contains(previous+line, "\u00a0"):
		return "; replace the no-break space (U+00A0) on this line or the previous one with a space"
	}
	return ""
}
