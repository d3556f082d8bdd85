package diff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	maxQuoteBytes = 320
	maxNameBytes  = 110
)

// spacedParameter matches a parameter in the style of printf, into which normalization has put spaces.
var spacedParameter = regexp.MustCompile(`% (\(\w+\) )?s\b`)

func (s step) isStatement() bool {
	return s.detail != "" && s.detail[0] != '/' && s.detail != summary.Overflow
}

// title returns the span name with the statement or path, without repeating either.
func (s step) title() string {
	if s.isStatement() {
		statement := spacedParameter.ReplaceAllString(s.detail, "?")
		if len(statement) > maxNameBytes {
			return truncate.Prefix(statement, maxNameBytes) + "..."
		}

		return statement
	}

	name := phrase.Route(s.name)
	method, route, _ := strings.Cut(name, "/")

	switch isPath := strings.HasPrefix(s.detail, "/"); {
	case isPath && route == "" && method != strings.ToUpper(method): // a proxy gives all its spans one name
		name = ""
	case s.detail != "" && strings.HasSuffix(name, "*"):
		name = method
	}

	return summary.Shorten(name+" "+s.detail, maxNameBytes)
}

// noun returns the plural noun for the spans of s.
func (s step) noun(isBackground bool) string {
	switch {
	case s.role == summary.Request && s.callee == nil && isBackground:
		return "jobs"
	case s.role == summary.Request:
		return "requests"
	case s.role == summary.Connect:
		return "connections"
	case s.role == summary.Send, s.callee != nil && s.callee.Kind == entity.Queue:
		return "messages"
	case s.role == summary.Call, s.callee != nil:
		return "calls"
	}

	return "internal spans"
}

// subject returns a plural noun phrase for some rows of s, such as "calls from cart to redis@cache".
func (s step) subject(rows []*row) string {
	hasCaller := slices.ContainsFunc(rows, func(r *row) bool { return r.Flags&summary.Background == 0 })
	noun := s.noun(!hasCaller)

	target := ""
	if s.callee != nil {
		target = " to " + s.callee.Label
	}

	switch {
	case s.role == summary.Request && s.callee != nil:
		return "requests through " + s.sender.Label + target
	case s.role == summary.Request && hasCaller:
		return "requests to " + s.sender.Label
	case s.role == summary.Request, s.role == summary.Internal && s.callee == nil:
		return noun + " of " + s.sender.Label
	case s.role == summary.Connect:
		return "connection waits from " + s.sender.Label + target
	}

	return noun + " from " + s.sender.Label + target
}

// description returns the subject with the title.
func (s step) description(rows []*row) string {
	if title := s.title(); title != "" {
		return s.subject(rows) + " (" + title + ")"
	}

	return s.subject(rows)
}

// describe returns the subject of some rows, with the title of the most frequent step.
func describe(rows []*row) string {
	steps := groupBy(rows, (*row).step)

	top, _ := steps.largest()
	if len(steps.keys) == 1 {
		return top.description(rows)
	}

	return fmt.Sprintf("%s (%s, and %s)", top.subject(rows), top.title(), phrase.Plural(float64(len(steps.keys)-1), "other operation"))
}

func quote(text string) string {
	if text == summary.Overflow {
		return "too many different messages to list"
	}

	return `"` + summary.Shorten(text, maxQuoteBytes) + `"`
}

func formatMillis(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// when places a time relative to the start of the period.
func (c *comparison) when(t int64) string {
	if t == c.Period.Start {
		return "at the start of the period"
	}
	if t < c.Period.Start {
		return formatMillis(c.Period.Start-t) + " before the period"
	}

	return formatMillis(t-c.Period.Start) + " into the period"
}

// words returns the distinct words of a message in lower case.
func words(text string) map[string]bool {
	set := map[string]bool{}

	for word := range strings.FieldsFuncSeq(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) }) {
		if len(word) > 1 {
			set[word] = true
		}
	}

	return set
}

// covered returns the share of the words of part that whole also has. It is 1 if part has none.
func covered(part, whole map[string]bool) float64 {
	missing := 0.0

	for word := range part {
		if !whole[word] {
			missing++
		}
	}

	return 1 - ratio(missing, float64(len(part)))
}

// saySame reports whether one message has nearly all words of another.
func saySame(a, b map[string]bool) bool {
	const minWords, minShare = 3, 0.8
	return min(len(a), len(b)) >= minWords && max(covered(a, b), covered(b, a)) >= minShare
}
