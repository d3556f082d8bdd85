package drain

import "strings"

// role is the usual function of an English word in a log message. Roles only change the number of
// variants needed for a merge, so messages in other languages are mined with the default numbers.
type role uint8

const (
	failure     role = 1 << iota // reports a failure
	outcome                      // distinguishes events, such as "hit" and "miss"
	participle                   // ends in -ed or -ing, so is more often an outcome than a name
	auxiliary                    // an article, conjunction or auxiliary verb
	preposition                  // often precedes a value
	label                        // usually precedes a name or a state
)

func roleOf(w string) role {
	var buf [16]byte
	end, _ := skip(w, 0, letter)
	isPlainWord := end == len(w) || w[end] == '\''
	if len(w) > len(buf) || !isPlainWord {
		return 0
	}

	for i := range len(w) {
		buf[i] = w[i] | 0x20 // lower case, without allocating
	}

	w = string(buf[:len(w)])
	switch w {
	case "fail", "fails", "failed", "failure", "error", "err", "exception", "panic", "fatal", "unable",
		"cannot", "can't", "couldn't", "not", "aborted", "denied", "rejected", "refused", "declined",
		"invalid", "timeout", "lost", "unavailable", "unreachable", "unhealthy", "retrying":
		return failure
	case "ok", "success", "successful", "successfully", "done", "complete", "ready", "start", "stop",
		"begin", "end", "open", "close", "up", "down", "off", "hit", "miss", "found", "sent", "read",
		"write", "get", "set", "put", "add", "remove", "create", "update", "delete", "enter", "exit",
		"enable", "disable", "connect", "disconnect", "send", "receive", "acquire", "release", "lock",
		"unlock", "info", "warn", "warning", "debug":
		return outcome
	case "a", "an", "the", "is", "are", "was", "were", "be", "been", "has", "have", "had", "will",
		"could", "can", "does", "did", "no", "and", "or", "but", "if", "when", "while", "that", "this",
		"all", "already":
		return auxiliary
	case "for", "from", "to", "by", "of", "in", "on", "at", "as", "via", "with", "into", "after",
		"before":
		return preposition
	case "user", "username", "account", "customer", "tenant", "host", "node", "service", "container",
		"pod", "namespace", "job", "queue", "topic", "table", "database", "bucket", "group", "role",
		"region", "zone", "flag", "key", "name", "named", "state", "status", "type", "mode":
		return label
	}

	hasParticipleEnding := strings.HasSuffix(w, "ed") || strings.HasSuffix(w, "ing")
	if len(w) > 4 && hasParticipleEnding {
		return participle
	}

	return 0
}

func isExceptionType(w string) bool {
	return strings.HasSuffix(w, "Exception") || strings.HasSuffix(w, "Error")
}

// isMessageKey reports whether the value of a field identifies the event.
func isMessageKey(w string) bool {
	switch w {
	case "msg", "message", "Message", "MESSAGE", "@message", "@m", "@mt", "short_message", "log", "body",
		"textPayload", "event", "level", "lvl", "severity", "exception.type", "exception.message":
		return true
	}
	return false
}

func isLiteral(w string) bool {
	switch w {
	case "true", "false", "null", "nil", "True", "False", "None", "TRUE", "FALSE", "NULL", "NaN":
		return true
	}
	return false
}

func isUnit(w string) bool {
	switch w {
	case "B", "KB", "kB", "MB", "GB", "TB", "KiB", "MiB", "GiB", "TiB", "ns", "us", "µs", "ms", "s",
		"sec", "secs", "min", "h":
		return true
	}
	return false
}

func isHTTPMethod(w string) bool {
	switch w {
	case "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
		return true
	}
	return false
}

func isCalendarName(w string) bool {
	switch w {
	case "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
		"Jul", "Aug", "Sep", "Oct", "Nov", "Dec":
		return true
	}
	return false
}

func isLevel(w string) bool {
	switch w {
	case "TRACE", "DEBUG", "INFO", "NOTICE", "WARN", "WARNING", "ERROR", "FATAL", "CRITICAL":
		return true
	}
	return false
}

func introducesCause(w string) bool { return w == "because" || w == "reason" || w == "cause" }

// isIdentifier reports whether w resembles the name of a resource, such as eu-west or orders.retry.
func isIdentifier(w string) bool {
	_, c := skip(w, 0, wordByte)
	return c&upper == 0 && strings.ContainsAny(w, "-./@")
}

func isQualified(w string) bool { return strings.Count(w, ".") > 1 }

func isUpperCase(w string) bool {
	_, c := skip(w, 0, wordByte)
	return c&letter == upper
}
