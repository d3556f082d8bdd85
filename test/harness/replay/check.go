package replay

import (
	"context"
	"strings"
)

// Case is an input with its checks.
type Case struct {
	// Name has the form "SET/NAME".
	Name string
	// Run returns an error only if the input could not be replayed.
	Run func(context.Context, Runner) ([]Check, error)
}

// Kind determines the effect of a failed check.
type Kind string

// The kinds of checks.
const (
	// Test is for counts, pages, quiet harmless events and safety. A new failure fails the build.
	Test Kind = "test"
	// Score is for the cause that is named. A change may lose single cases.
	Score Kind = "score"
)

// Check is one expectation of a case, and its result.
type Check struct {
	Kind Kind
	// Name states the expectation on one line. It does not depend on the result.
	Name   string
	Passed bool
	// Got describes the actual result. It is shown only if the check has failed.
	Got string
}

const (
	passedWord = "ok  "
	failedWord = "FAIL"
	gotPrefix  = " => "
)

// String returns the check as a line of the golden file.
func (c Check) String() string {
	if c.Passed {
		return passedWord + " " + c.key()
	}

	line := failedWord + " " + c.key()
	if c.Got != "" {
		line += gotPrefix + strings.Join(strings.Fields(c.Got), " ")
	}
	return line
}

// key identifies a check within its case.
func (c Check) key() string { return string(c.Kind) + ": " + c.Name }

// parseCheck is the inverse of Check.String.
func parseCheck(line string) (c Check, ok bool) {
	word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	kind, rest, hasName := strings.Cut(strings.TrimSpace(rest), ": ")

	c.Kind = Kind(kind)
	c.Passed = word == strings.TrimSpace(passedWord)
	c.Name, c.Got, _ = strings.Cut(rest, gotPrefix)

	hasResult := c.Passed || word == failedWord
	hasKind := c.Kind == Test || c.Kind == Score

	return c, hasResult && hasKind && hasName
}
