package phrase

import (
	"regexp"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
)

const (
	// maxErrorBytes is about three lines of a page.
	maxErrorBytes = 280
	// minMessageWords is the number of words from which a message is clear without the type of its exception.
	minMessageWords = 3
	// omission is what summary.Shorten puts in place of the middle of a text.
	omission = " ... "
)

// timeOfDay matches the end of the timestamp of a log line.
const timeOfDay = `\d\d:\d\d:\d\d[\d.,]*(?:Z|[+-]\d\d:?\d\d| UTC)?\]?`

var (
	// exceptionType matches a type before its message: a name with a usual suffix, or a class or a Go type with its package.
	exceptionType = regexp.MustCompile(`(?:^|: )(?:\*?(?:[\w$/-]+\.)*([\w$]*(?:Exception|[a-z]Error))|\*?(?:[a-z_][\w$/-]*\.)+([A-Z][a-z][\w$]*)|\*[\w./-]+\.(\w+)):(?: |$)`)
	// logPrefix matches the time of a log line, and the level, thread and process after it.
	logPrefix = regexp.MustCompile(`^(?:[\[\dA-Z:/ -]|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec){6,24}` + timeOfDay +
		`(?: *\[[^\]]*\]| +(?:\d+#\d+:|\*\d+|TRACE|DEBUG|INFO|WARN|WARNING|ERROR|[-#*]))*(?: +[\w:]+\])? +`)
	// accessLogPrefix matches the fields of the Common Log Format before the request line.
	accessLogPrefix = regexp.MustCompile(`^\S+ \S+ \S+ \[[^\]]+\] ("[A-Z]+ )`)
	// nextRecord matches the start of a further log line within a record.
	nextRecord = regexp.MustCompile(` \d{4}-\d\d-\d\d ` + timeOfDay + ` \[`)
)

// Innermost returns the message of the innermost exception of an error, on one line and without log prefixes. It keeps the
// type of the exception if the message alone says little. It cuts a long message only at its end.
func Innermost(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	text = accessLogPrefix.ReplaceAllString(logPrefix.ReplaceAllString(text, ""), "$1")

	if next := nextRecord.FindStringIndex(text); next != nil {
		text = text[:next[0]]
	}

	message, kind := unwrap(text)
	message = strings.TrimPrefix(strings.TrimPrefix(message, "ERROR: "), "Error: ")

	if len(strings.Fields(message)) < minMessageWords {
		message = Join(": ", kind, message)
	}

	if start, _, isCut := strings.Cut(message, omission); isCut {
		return Cut(start+"…", maxErrorBytes)
	}

	return Cut(message, maxErrorBytes)
}

// unwrap returns the text after the last exception type that has a message, and the type without its package.
func unwrap(text string) (message, kind string) {
	for {
		match := exceptionType.FindStringSubmatchIndex(text)
		if match == nil {
			return text, kind
		}

		inner := string(exceptionType.ExpandString(nil, "$1$2$3", text, match))
		rest := text[match[1]:]

		if rest == "" && match[0] > 0 {
			return text[:match[0]], kind
		}

		text = rest
		kind = inner
	}
}

// Cut limits a text to about maxBytes. It cuts between words if it can, and marks the cut.
func Cut(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}

	kept := truncate.Prefix(text, maxBytes)
	if space := strings.LastIndexByte(kept, ' '); space > maxBytes/2 {
		kept = kept[:space]
	}

	return kept + "…"
}
