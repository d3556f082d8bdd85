package spanclass

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// Handling is what a span itself says about the effect of an error on its request.
type Handling uint8

const (
	// MaybeHandled means that the status of the request decides.
	MaybeHandled Handling = iota
	// Handled means that errors in and below the span do not fail the request. The span has the
	// status OK, or an expected error such as a cache miss or invalid input.
	Handled
	// InResult means that a framework puts the error into the result and continues, as GraphQL does.
	// The request then fails although it reports success.
	InResult
	// Overdue means that the client of an HTTP request gave up after maxWait or more without a response.
	// The request fails unless it is a long poll or a stream.
	Overdue
	// Expected means that the error of a call describes missing data or a mistake of the caller, although
	// it has no such status code. It does not fail a request that is rejected for that reason.
	Expected
	// Denied means that the callee refused the credentials of a call. Unlike a miss, the work is not done.
	Denied
	// InField is like InResult for the resolver of a field. Each field is resolved once, so a later span with the
	// same name belongs to another item of a list, and is no retry.
	InField
	// Deliberate means that the application rejected the request in its own words. The error is expected unless it
	// follows a failed call. It is then like MaybeHandled, and DeliberateInField is like InField.
	Deliberate
	DeliberateInField
	// Disconnected means that a proxy canceled the request because its own client had left.
	Disconnected
	// Unrouted means that a proxy had no route for a call. The proxy is responsible, because it called nothing.
	Unrouted
)

func (h Handling) isDeliberate() bool { return h == Deliberate || h == DeliberateInField }

// mayBeExpected reports whether the error of a span is expected, unless other spans show a fault.
func (h Handling) mayBeExpected() bool { return h == Handled || h.isDeliberate() }

// maxCleanup bounds the time between the exception that ends a job and the end of its span. It allows
// for one call to the broker.
const maxCleanup = uint64(50 * time.Millisecond)

// errorHandling returns the handling of an internal span or a call with an error.
func errorHandling(t *otlp.Traces, s *otlp.Span) Handling {
	name := t.BytesOf(s.Name)
	if hasPrefix(name, "graphql.parse") || hasPrefix(name, "graphql.validate") {
		return Handled
	}

	// texts has the types and messages of the error.
	texts := make([][]byte, 0, 8)
	texts = append(texts, t.StatusMessageBytes(s))
	isDeliberate := false

	for event := range t.Events(s) {
		kind, message := exception(t, event)
		texts = append(texts, kind, message)
		isDeliberate = isDeliberate || isDeliberateError(t, event, kind)
	}

	handling := frameworkHandling(name)

	for key, value := range t.SpanAttrs(s) {
		if attribute, _ := semconv.Lookup(key); attribute == semconv.ErrorType {
			text, _ := value.StringBytes()
			texts = append(texts, text)
		}

		handling = max(handling, frameworkHandling(key))
	}

	isRejection := isDeliberate && !slices.ContainsFunc(texts, isServerFault)
	isExpected := slices.ContainsFunc(texts, isExpectedError)

	switch {
	case !isExpected && !isRejection, slices.ContainsFunc(texts, missingDependency.Match):
		return handling
	case isExpected:
		return Handled
	case handling == InField:
		return DeliberateInField
	}

	return Deliberate
}

// isDeliberateError reports whether an event records an exception with which a resolver rejects a
// request. graphql-js also wraps other exceptions in that type, but keeps their stack trace.
func isDeliberateError(t *otlp.Traces, event otlp.EventOrLink, kind []byte) bool {
	if !containsAny(kind, known.RejectionTypes...) {
		return false
	}

	value, _ := t.EventOrLinkAttr(event, "exception.stacktrace")
	stack, _ := value.StringBytes()
	thrown := before(stack, ':')
	isWrapped := hasSuffix(thrown, "Error") && !containsAny(thrown, known.RejectionTypes...)
	return !isWrapped
}

func isServerFault(text []byte) bool {
	return containsAny(text, known.ServerFaultPhrases...) || containsAny(text, known.TimeoutPhrases...)
}

// missingDependency matches an error that reports one of known.DependencyWords as not found, with or
// without a quoted name. ENOTFOUND is a failed DNS lookup.
var missingDependency = func() *regexp.Regexp {
	const quotedName = "(?: ['\"`][^ ]+['\"`])?"

	dependency := "(?:" + strings.Join(known.DependencyWords, "|") + ")"
	return regexp.MustCompile(`(?i)\benotfound\b` +
		`|(?:\b|_)` + dependency + quotedName + `[ _]?not[ _]?found` +
		`|not found: ` + dependency + `\b`)
}()

// isExpectedError reports whether the type or message of an error describes missing data, a mistake
// of the caller or a cancellation.
func isExpectedError(text []byte) bool {
	if len(text) == 0 || containsAny(text, known.TimeoutPhrases...) {
		return false
	}
	return containsAny(text, known.ExpectedPhrases...) || containsAny(text, known.CancelPhrases...) || violatesConstraint(nil, text)
}

// frameworkHandling returns the handling that a span name or an attribute key implies. A higher value is more specific.
func frameworkHandling(text []byte) Handling {
	switch {
	case hasAnyPrefixFold(text, known.FieldPrefixes):
		return InField
	case hasAnyPrefixFold(text, known.ResultPrefixes):
		return InResult
	}

	return MaybeHandled
}

func hasAnyPrefixFold(text []byte, prefixes []string) bool {
	for _, prefix := range prefixes {
		if hasPrefixFold(text, prefix) {
			return true
		}
	}
	return false
}

// isJob reports whether s is a consumer span, or an internal span that starts a trace.
func isJob(s *otlp.Span) bool {
	return s.Kind == otlp.KindConsumer || s.Kind <= otlp.KindInternal && s.Parent.IsZero()
}

// endsWithException reports whether an exception ended a job. An earlier exception was handled,
// because the job continued.
func endsWithException(t *otlp.Traces, s *otlp.Span) (failed bool) {
	duration := s.End - min(s.Start, s.End)
	cleanupStart := s.End - min(duration/4, maxCleanup)

	for event := range t.Events(s) {
		switch name := t.BytesOf(event.Name); {
		case equalsAny(name, known.JobFailureEvents):
			return true
		case equalsAny(name, known.HandledEvents):
			failed = false
		case string(name) == "exception" && event.Time > cleanupStart:
			kind, message := exception(t, event)
			failed = !isHandledException(kind) && !isHandledException(message)
		}
	}
	return failed
}

func isHandledException(text []byte) bool {
	isCancellation := containsAny(text, known.CancelPhrases...) && !containsAny(text, known.TimeoutPhrases...)
	return isCancellation || containsAny(text, known.HandledExceptionPhrases...)
}

// exception returns the type and message of the exception that an event records, if any.
func exception(t *otlp.Traces, event otlp.EventOrLink) (kind, message []byte) {
	for key, value := range t.EventOrLinkAttrs(event) {
		switch attribute, _ := semconv.Lookup(key); attribute {
		case semconv.ExceptionType:
			set(&kind, value)
		case semconv.ExceptionMessage:
			set(&message, value)
		}
	}
	return kind, message
}

func equalsAny(text []byte, names []string) bool {
	for _, name := range names {
		if string(text) == name {
			return true
		}
	}
	return false
}
