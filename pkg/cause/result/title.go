package result

import (
	"regexp"
	"strings"

	"github.com/triflow/triflow/pkg/summary"
)

// quoteSeparator precedes the error in a title. The quotation ends the title.
const quoteSeparator = `: "`

// WithQuote returns a title that ends with an error message, which may be empty.
func WithQuote(title, message string) string {
	if message == "" {
		return title
	}

	return title + quoteSeparator + message + `"`
}

// WithoutQuote returns a text up to the error message of the first title in it.
func WithoutQuote(text string) string {
	before, _, _ := strings.Cut(text, quoteSeparator)
	return before
}

// goImportPath matches the start of an error of the Go SDK, whose type has a whole import path. That would fill the title.
var goImportPath = regexp.MustCompile(`^\*?[\w-]+(?:\.[\w-]+)+/(?:[\w.-]+/)*(\w+\.\w+: )`)

// ForDisplay returns a title whose error message is masked, and shortened to one line.
func ForDisplay(title string, mask func(string) string) string {
	const maxQuoteBytes = 80

	before, message, _ := strings.Cut(title, quoteSeparator)
	message = strings.Join(strings.Fields(mask(strings.TrimSuffix(message, `"`))), " ")
	message = goImportPath.ReplaceAllString(message, "$1")

	return WithQuote(before, summary.Shorten(message, maxQuoteBytes))
}
