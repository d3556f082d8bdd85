package symptom

import "regexp"

// The classes of the error messages of calls.
var (
	refusedText      = regexp.MustCompile(`(?i)connection (to \S+ )?refused|ECONNREFUSED|no route to host|(could not|cannot|failed to|unable to) connect`)
	unreachableText  = regexp.MustCompile(`(?i)refused|reset|unreach|no route|no such host|ENOTFOUND|EAI_AGAIN|shut(ting )?down|starting up`)
	timeoutText      = regexp.MustCompile(`(?i)time(d )?out|deadline|abort|cancel|no response|gRPC status [14]$`)
	disconnectedText = regexp.MustCompile(`(?i)connect|closed|\bEOF\b|EPIPE|broken pipe|unavailable|terminat|no (servers|responders)|\b50[234]\b`)
	undeliveredText  = regexp.MustCompile(`(?i)refused|unreach|no such host|ENOTFOUND|EAI_AGAIN|UnknownHost|Connect(Error|Exception)`)
	serverErrorText  = regexp.MustCompile(`(?i)^500\b|(HTTP|status|code):? 500\b|internal server error|^gRPC status (2|13|unknown|internal)$|^(2 UNKNOWN|13 INTERNAL):|code = (Unknown|Internal)\b`)
)

// IsFailedConnection reports whether an error is that of a client whose server accepts no connection.
func IsFailedConnection(text string) bool { return refusedText.MatchString(text) }

// IsUnreachable reports whether an error shows that a call did not reach a running server.
func IsUnreachable(text string) bool {
	return unreachableText.MatchString(text) || IsFailedConnection(text)
}

// IsTimeout reports whether an error shows that a caller stopped waiting.
func IsTimeout(text string) bool { return timeoutText.MatchString(text) }

// IsUnprocessed reports whether an error may be that of a call that its server did not process.
func IsUnprocessed(text string) bool {
	return IsUnreachable(text) || IsTimeout(text) || disconnectedText.MatchString(text)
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
