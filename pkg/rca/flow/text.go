package flow

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// OTLP severity numbers.
const severityInfo, severityWarn, severityError = 9, 13, 17

const (
	// maxQuoteBytes keeps a statement with a log record readable.
	maxQuoteBytes = 200
	// maxRepeatedShare is the share of traces with several requests up to which a count of traces can
	// be stated as one of requests.
	maxRepeatedShare = 0.1
)

var (
	levelPattern        = regexp.MustCompile(`(?i)\b(?:(debug|info|notice)|warn|warning|error|severe|fatal|critical|panic)\b`)
	failurePattern      = wordmatch.MustCompile(`(?i)exception|\bfail(ed|ure)|timed out|refused`)
	errorHandlerPattern = regexp.MustCompile(`(?i)(error|exception)s?.?(handl|controller|mapper)|handle.?(error|exception)|fallback`)
	cacheHitPattern     = wordmatch.MustCompile(`(?i)cache.?hit|from (the )?cache`)
	cacheReadPattern    = regexp.MustCompile(`(?i)\b(h?m?get|hgetall|exists)\b|cache`)
)

// isProblem reports whether a template is a warning or an error. Without a severity, the first level
// in its text decides, or else its wording.
func isProblem(t *evidence.Template) bool {
	if t.Excluded {
		return false
	}
	if t.Severity != 0 {
		return t.Severity >= severityWarn
	}
	if level := levelPattern.FindStringSubmatch(t.Text); level != nil {
		return level[1] == ""
	}
	return failurePattern.MatchString(t.Text)
}

// IsFailure reports whether a template is an error, or a warning about a failure or a timeout.
func IsFailure(t *evidence.Template) bool {
	if t.Severity >= severityWarn && t.Severity < severityError && !t.Excluded {
		return failurePattern.MatchString(t.Text) || symptom.IsTimeout(t.Text)
	}
	return isProblem(t)
}

func (s *step) isDebug() bool {
	return s.IsLog && s.template.Severity != 0 && s.template.Severity < severityInfo
}

// hasResponse reports whether the error of a span is only an HTTP response code.
func hasResponse(text string) bool { return strings.HasPrefix(text, "HTTP ") }

// hasMessage reports whether the error of a span is more than a response code.
func hasMessage(s *evidence.Span) bool { return s.Error != "" && !hasResponse(s.Error) }

func exampleOf(t *evidence.Template) string { return cmp.Or(t.Example, t.Text) }

func nameOf(id string) string { return entity.ServiceName(id) }

func quote(text string) string { return `"` + truncate.Valid(text, maxQuoteBytes) + `"` }

func (o operation) String() string {
	if o.name == "" {
		return nameOf(o.entity)
	}
	return fmt.Sprintf("%s (%s)", nameOf(o.entity), o.name)
}

func (s *step) String() string {
	switch {
	case s.IsLog:
		return "the log record " + quote(s.template.Text)
	case s.peer != "":
		return "the call to " + operation{s.peer, s.name}.String()
	}
	return "the span " + quote(s.name)
}

// sentence states how many of the subjects have the predicate.
func (c comparison) sentence(subjects, predicate string) string {
	if float64(c.during.Repeated) > maxRepeatedShare*float64(c.during.N) {
		return fmt.Sprintf("%d of %d sampled traces with %s contain some that %s, compared with %d of %d before.",
			c.during.Hits, c.during.N, subjects, predicate, c.before.Hits, c.before.N)
	}
	return fmt.Sprintf("%d of %d sampled %s %s, compared with %d of %d before.",
		c.during.Hits, c.during.N, subjects, predicate, c.before.Hits, c.before.N)
}

func formatDuration(d time.Duration) string {
	if d.Round(time.Millisecond) >= time.Second {
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return fmt.Sprintf("%.3g ms", float64(d)/float64(time.Millisecond))
}
