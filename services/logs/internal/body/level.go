package body

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/logmining/drain"
)

const (
	// maxLevelBytes bounds the part of a line that is searched for a level.
	maxLevelBytes = 512
	// A line's header, which precedes its level, has at most maxHeaderFields fields. Up to
	// maxHeaderWords of them may be plain words, such as a month, a time zone or a logger.
	maxHeaderFields, maxHeaderWords = 12, 2
)

// ParseLevel returns the OTLP severity number for the name of a level in any case, or 0. It also
// knows the letters of klog and MongoDB and the numbers of Pino and Bunyan.
func ParseLevel(name string) int32 {
	switch strings.ToLower(name) {
	case "trace", "trc", "trce", "10":
		return 1
	case "debug", "dbg", "dbug", "debu", "d", "20":
		return 5
	case "info", "information", "notice", "inf", "log", "i", "30":
		return 9
	case "warn", "warning", "wrn", "w", "40":
		return 13
	case "error", "err", "erro", "eror", "fail", "severe", "e", "50":
		return 17
	case "fatal", "critical", "crit", "panic", "alert", "emerg", "emergency", "ftl", "pnc", "fata", "f", "60":
		return 21
	}
	return 0
}

var (
	klogHeader = regexp.MustCompile(`^[IWEF]\d{4} \d\d:`)
	// exceptionHeader matches the line of a stack trace that names the exception.
	exceptionHeader = regexp.MustCompile(`^(Exception in thread |(Caused by: )?[A-Za-z][\w.$]*(Error|Exception)(: |$))`)
	// crashHeader matches the last message of Go, .NET and Rust programs. headerLevel reads "panic:".
	crashHeader = regexp.MustCompile(`^(fatal error: |Unhandled exception\. |thread 'main' .*panicked at )`)
)

// Severity returns the OTLP severity number that an unparsed log line states, or 0. It reads the level
// field of JSON and logfmt, and a level in the header of a line, but no word of its message.
func Severity[T string | []byte](line T) int32 {
	text := drain.Clean(string(truncate.Prefix(line, maxLevelBytes)))
	switch {
	case strings.HasPrefix(text, "{"):
		return jsonLevel(text)
	case klogHeader.MatchString(text):
		return ParseLevel(text[:1])
	case crashHeader.MatchString(text):
		return ParseLevel("fatal")
	case isExceptionHeader(text):
		return ParseLevel("error")
	}
	return headerLevel(text)
}

// isExceptionHeader reports whether text begins an exception. The substring checks avoid the cost of
// the regular expression for most lines.
func isExceptionHeader(text string) bool {
	if !strings.Contains(text, "Error") && !strings.Contains(text, "Exception") {
		return false
	}
	return exceptionHeader.MatchString(text)
}

// IsLevelKey reports whether a field of a structured body has the name of a level.
func IsLevelKey(key string) bool {
	switch key {
	case "level", "severity", "levelname", "log.level", "@level":
		return true
	}
	return false
}

func jsonLevel(text string) int32 {
	for _, key := range [...]string{`"level":`, `"severity":`, `"levelname":`, `"log.level":`, `"@level":`, `"s":`} {
		if _, value, ok := strings.Cut(text, key); ok {
			value = strings.TrimLeft(value, ` "`)
			return ParseLevel(value[:max(0, strings.IndexAny(value, `",}`))])
		}
	}
	return 0
}

func headerLevel(text string) int32 {
	var fields, words int
	timestamp := false
	for field := range strings.FieldsSeq(text) {
		if fields == maxHeaderFields || words > maxHeaderWords || field[0] == '"' {
			break
		}
		if key, value, _ := strings.Cut(field, "="); key == "level" || key == "lvl" {
			return ParseLevel(strings.Trim(value, `"`))
		}

		inMessage := words > 0 && !timestamp
		for name := range strings.FieldsFuncSeq(field, isLevelDelimiter) {
			n := ParseLevel(name)
			if n == 0 || len(name) < len("ERR") || inMessage {
				continue
			}

			// Capitals or delimiters distinguish a level from the same word in a sentence.
			switch {
			case name == strings.ToUpper(name),
				field[0] == '[',
				words == 0 && strings.HasPrefix(field, name+":"),
				strings.Contains(text, "\t"+name+"\t"):
				return n
			}
		}

		fields++
		if !timestamp {
			timestamp = strings.Contains(field, ":") && strings.ContainsFunc(field, unicode.IsDigit)
		}
		if strings.TrimFunc(field, unicode.IsLetter) == "" {
			words++
		}
	}
	return 0
}

func isLevelDelimiter(r rune) bool {
	switch r {
	case '[', ']', ':', '|':
		return true
	}
	return false
}
