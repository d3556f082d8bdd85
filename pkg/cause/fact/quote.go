package fact

import (
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/wordmatch"
)

// The classes of the error messages of calls.
var (
	refusedText      = wordmatch.MustCompile(`(?i)connection (to \S+ )?refused|ECONNREFUSED|no route to host|(could not|cannot|failed to|unable to) connect`)
	unreachableText  = wordmatch.MustCompile(`(?i)refused|(conn(ection)?|(up)?stream|remote).?(was )?reset|reset ((the )?connection|by peer|before|reason)|unreach|no route|no such host|\bENOTFOUND\b|EAI_AGAIN|shut(ting )?down|starting up`)
	timeoutText      = wordmatch.MustCompile(`(?i)time(d )?out|deadline|abort|cancel|no response|gRPC status [14]$`)
	deadlineText     = wordmatch.MustCompile(`(?i)time(d )?out|deadline|gRPC status 4$`)
	disconnectedText = wordmatch.MustCompile(`(?i)(dis|re)?connect|closed|\bEOF\b|\bEPIPE\b|broken pipe|unavailable|terminat|no (servers|responders)|max retries|bad gateway|gateway time-out`)
	undeliveredText  = wordmatch.MustCompile(`(?i)refused|unreach|no such host|\bENOTFOUND\b|EAI_AGAIN|UnknownHost|Connect(Error|Exception)`)
	serverErrorText  = wordmatch.MustCompile(`(?i)^500\b|(HTTP|status(code)?|code):? 500\b|internal server error|^gRPC status (2|13|unknown|internal)$|^(2 UNKNOWN|13 INTERNAL):|code = (Unknown|Internal)\b`)
	deniedText       = wordmatch.MustCompile(`(?i)(access|command) denied|authentication failed|permission denied for|not permitted to log in|no pg_hba.conf entry|account is locked|login failed for|InvalidAccessKey|SignatureDoesNotMatch|\b(NOAUTH|WRONGPASS)\b`)
	schemaText       = wordmatch.MustCompile(`(?i)unknown (column|table|(top level )?operator)|(column|relation|table|function) .{0,80}(does not|doesn.t) exist|no such (column|table)|syntax error|SQL syntax|invalid (column|object) name`)
	resolverAddress  = regexp.MustCompile(` on (\S+:53)\b`)
	addressText      = regexp.MustCompile(`(\b\d{1,3}(\.\d{1,3}){3}|\[[0-9a-fA-F:]+\]):\d{2,5}\b`)
	accessLogText    = regexp.MustCompile(`"[A-Z]{3,7} /\S* HTTP/[\d.]+"`)
	lockText         = regexp.MustCompile(`(?i)\block`)
	statusText       = regexp.MustCompile(`(?i)^(HTTP \d+|gRPC status \w+|no response|(internal|server|unknown|error|[: ])+|.*\[object Object\]|\d+)$`)
)

// statusCode matches a number that its context marks as a response status, also in the access logs of Gin and HAProxy.
var statusCode = regexp.MustCompile(`(?:^|[(\[]|\| |(?:/-?\d+){4} |(?:(?i:\bHTTP(?:/[\d.]+)?|(?:\b|_)(?:status(?:code)?|code|error|failed|returned|received|got|answered|respon\w+|upstream))|` +
	`Status|Code|Error|Exception)(?: with)?\W{1,3})([45]\d\d)(?:$|[^\w.-]|\.\B)`)

// HasStatusCode reports whether an error states one of the HTTP status codes. An ID, a size or a part of a time does not count.
func HasStatusCode(text string, codes ...string) bool {
	for _, match := range statusCode.FindAllStringSubmatch(text, -1) {
		if slices.Contains(codes, match[1]) {
			return true
		}
	}
	return false
}

// IsFailedConnection reports whether an error is that of a client whose server accepts no connection.
func IsFailedConnection(text string) bool { return refusedText.MatchString(text) }

// AddressIn returns the IP address and port to which an error failed to connect, or "". Go puts the local address first.
func AddressIn(text string) string {
	all := addressText.FindAllString(text, -1)
	if len(all) == 0 || !IsFailedConnection(text) {
		return ""
	}
	return all[len(all)-1]
}

// ResolverIn returns the address and port of the DNS resolver that an error names, or "".
func ResolverIn(text string) string {
	if match := resolverAddress.FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

// IsUnreachable reports whether an error shows that a call did not reach a running server.
func IsUnreachable(text string) bool {
	return unreachableText.MatchString(text) || IsFailedConnection(text)
}

// IsTimeout reports whether an error shows that a caller stopped waiting.
func IsTimeout(text string) bool { return timeoutText.MatchString(text) }

// IsDeadlineExceeded is like IsTimeout, but excludes cancellations, which may have other reasons.
func IsDeadlineExceeded(text string) bool { return deadlineText.MatchString(text) }

// IsUnprocessed reports whether an error may be that of a call that its server did not process.
func IsUnprocessed(text string) bool {
	return IsUnreachable(text) || IsTimeout(text) || disconnectedText.MatchString(text) || HasStatusCode(text, "502", "503", "504")
}

// IsServerError reports whether an error is the response of a server that processed the call, such as HTTP 500.
// That excludes the responses of a proxy whose backend is down.
func IsServerError(text string) bool {
	return serverErrorText.MatchString(text) && !IsUnprocessed(text)
}

// IsUndelivered reports whether an error shows that a client had no connection on which to send its call.
func IsUndelivered(text string) bool {
	return undeliveredText.MatchString(text) || IsFailedConnection(text)
}

// IsLockError reports whether an error mentions a lock.
func IsLockError(text string) bool { return lockText.MatchString(text) }

// IsAccessLog reports whether a log line has the request line of an HTTP request, as the lines of a proxy do.
func IsAccessLog(text string) bool { return accessLogText.MatchString(text) }

// IsDenied reports whether an error is that of a server that refuses the credentials of its client.
func IsDenied(text string) bool { return deniedText.MatchString(text) }

// IsSchemaError reports whether an error says that a statement does not fit the schema of its database.
func IsSchemaError(text string) bool { return schemaText.MatchString(text) }

// The levels of Specificity.
const (
	NoText = iota
	// StatusText only says that there was an error, as "HTTP 500" does.
	StatusText
	// TimeoutText says that a caller stopped waiting, but not what it waited for.
	TimeoutText
	ReasonText
)

// Specificity grades how much an error message says about its reason.
func Specificity(text string) int {
	switch {
	case text == "":
		return NoText
	case statusText.MatchString(text):
		return StatusText
	case IsTimeout(text) && !lockText.MatchString(text):
		return TimeoutText
	}
	return ReasonText
}

// WithReason returns an error that is only an HTTP status, followed by the reason that another error quotes for that
// status. A client span has no response body, but the exception of its caller often does. Other errors are unchanged.
func WithReason(text string, others []string) string {
	code, isStatus := strings.CutPrefix(text, "HTTP ")
	if !isStatus {
		return text
	}

	for _, other := range others {
		before, rest, _ := strings.Cut(other, " "+code)
		quotesStatus := strings.HasSuffix(before, ":") || HasStatusCode(before+" "+code, code)

		if reason := strings.TrimLeft(rest, ": "); quotesStatus && reason != rest && Specificity(reason) == ReasonText {
			return text + ": " + reason
		}
	}
	return text
}
