package scenario

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Subject is what an expectation checks.
type Subject string

// The subjects.
const (
	// Pages counts the messages that page, and Incidents the incidents at the end of the run.
	Pages     Subject = "page"
	Incidents Subject = "incident"
	// Never checks that no message has a cause.
	Never Subject = "never"
	// Resolved checks that all incidents have resolved, and Open that none ever has.
	Resolved Subject = "resolved"
	Open     Subject = "open"
	// Text and NoText search the incidents.
	Text   Subject = "text"
	NoText Subject = "no text"
	// Truth checks that the first page of each fault is right, and that there is no other page.
	Truth Subject = "the true cause"
)

// Words that stand for a component in a Cause.
const (
	AnyComponent = "*"
	NoComponent  = "unknown"
)

// Expectation is one check of the result.
type Expectation struct {
	// Line is the text after the keyword.
	Line string
	// IsScored is true for a "score" line, no part of which is a test.
	IsScored bool

	Subject Subject
	Count   int
	// Within, if set, limits the time from the first change to the first page, or from the end of the last change to
	// the last resolution.
	Within time.Duration
	// Causes must each match another page or incident.
	Causes  []Cause
	Pattern *regexp.Regexp
}

// Cause describes a page or an incident.
type Cause struct {
	Component string
	// Properties lists a fault type, a verdict or a severity in any order. Each element has the alternatives.
	Properties [][]string
}

func parseExpectation(line string) (e Expectation, err error) {
	e.Line = line
	head, tail, hasTail := strings.Cut(line, ":")

	head, within, hasLimit := strings.Cut(strings.TrimSpace(head), " within ")
	if hasLimit {
		if e.Within, err = parseDuration("within", within); err != nil {
			return e, err
		}
	}

	e.Subject = Subject(head)

	switch e.Subject {
	case Resolved, Open, Truth:
		if hasTail {
			return e, fmt.Errorf("%q takes nothing after a colon", head)
		}
	case Text, NoText:
		if strings.TrimSpace(tail) == "" {
			return e, fmt.Errorf("%q requires a regular expression after a colon", head)
		}

		e.Pattern, err = regexp.Compile(strings.TrimSpace(tail))
	case Never:
		e.Causes, err = parseCauses(tail)
	default:
		e.Subject, e.Count, err = parseCount(head)
		if err == nil && hasTail {
			e.Causes, err = parseCauses(tail)
		}

		if err == nil && len(e.Causes) > e.Count {
			err = fmt.Errorf("%q has %d causes", head, len(e.Causes))
		}
	}

	if err == nil && hasLimit && e.Subject != Pages && e.Subject != Resolved {
		err = errors.New(`"within" applies only to pages and to "resolved"`)
	}
	return e, err
}

// parseCount parses a text such as "no page" or "2 incidents".
func parseCount(text string) (Subject, int, error) {
	word, noun, _ := strings.Cut(text, " ")
	subject := Subject(strings.TrimSuffix(noun, "s"))

	count, err := strconv.Atoi(word)
	if err != nil {
		count = slices.Index([]string{"no", "one", "two", "three"}, word)
	}

	if count < 0 || subject != Pages && subject != Incidents {
		return "", 0, fmt.Errorf(`unknown expectation %q: use "N pages", "N incidents", "never", "resolved", "open", "text", "no text" or %q`, text, Truth)
	}
	return subject, count, nil
}

func parseCauses(text string) (causes []Cause, err error) {
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			return nil, errors.New("a cause is missing after a colon or a comma")
		}

		c := Cause{Component: words[0]}
		for _, word := range words[1:] {
			c.Properties = append(c.Properties, strings.Split(word, "|"))
		}

		if err := c.check(); err != nil {
			return nil, err
		}

		causes = append(causes, c)
	}
	return causes, nil
}

// WithoutCauses returns an expectation of the same pages or incidents, with only their severities.
func (e *Expectation) WithoutCauses() Expectation {
	count := *e
	count.Causes = nil
	count.Line, _, _ = strings.Cut(e.Line, ":")

	separator := ": "

	for _, c := range e.Causes {
		for _, alternatives := range c.Properties {
			if slices.Contains(severities(), alternatives[0]) {
				count.Causes = append(count.Causes, Cause{Component: AnyComponent, Properties: [][]string{alternatives}})
				count.Line += separator + AnyComponent + " " + strings.Join(alternatives, "|")
				separator = ", "
			}
		}
	}
	return count
}

func severities() []string { return []string{"info", "warning", "critical"} }

// propertyGroups lists the words of Triflow's API that can describe a cause. It has one of each group.
func propertyGroups() [][]string {
	return [][]string{
		severities(),
		{"inconclusive", "likely", "confirmed"},
		strings.Fields(`unknown down errors slow_code cpu memory disk pool_exhaustion queueing slow_dependency unavailable_dependency
			consumer_lag overload retry_storm changed_code_path lost_context dns_failure tls_failure rate_limited access_denied crash_loop
			bad_deploy bad_config bad_instance bad_node`),
	}
}

// check rejects a cause that nothing can match, with which "never" would always hold.
func (c *Cause) check() error {
	groups := propertyGroups()
	firstOf := map[int]int{}

	for i, alternatives := range c.Properties {
		for _, word := range alternatives {
			group := slices.IndexFunc(groups, func(words []string) bool { return slices.Contains(words, word) })
			if group < 0 {
				return fmt.Errorf("unknown fault type, verdict or severity %q: use %s", word, strings.Join(slices.Concat(groups...), ", "))
			}

			if first, ok := firstOf[group]; ok && first != i {
				return fmt.Errorf(`no cause is both %s and %s: write "|" between alternatives`, c.Properties[first][0], word)
			}

			firstOf[group] = i
		}
	}
	return nil
}
