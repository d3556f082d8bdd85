package summary

import (
	"bytes"
	"strconv"
	"strings"
)

const (
	// Wildcard stands for a variable word in a template.
	Wildcard = "#"
	// maxTextBytes is the length above which the middle of a text is omitted. Wrapped errors have their
	// cause at the end.
	maxTextBytes = 480
	// minEphemeralPort is the first port that Linux assigns to clients.
	minEphemeralPort = 32768
)

// AppendTemplate appends text on one line, with Wildcard for each word that contains a digit. It keeps
// error codes and the address of a server, such as "10.0.0.7:5432", because these distinguish errors.
func AppendTemplate(dst, text []byte) []byte {
	start := len(dst)

	for len(text) > 0 {
		length, hasDigit := wordAt(text)

		switch {
		case length == 0:
			length = 1

			if text[0] > ' ' {
				dst = append(dst, text[0])
			} else if len(dst) > start && dst[len(dst)-1] != ' ' {
				dst = append(dst, ' ')
			}
		case isServerAddress(text, length):
			port, _ := wordAt(text[length+1:])
			length += 1 + port
			dst = append(dst, text[:length]...)
		case hasDigit && !isErrorCode(dst[start:], length) && !isVendorCode(dst[start:], text, length):
			dst = append(dst, Wildcard...)
		default:
			dst = append(dst, text[:length]...)
		}

		text = text[length:]
	}

	return dst
}

// wordAt returns the length of the word at the start of text. A word may contain dots and hyphens.
func wordAt(text []byte) (length int, hasDigit bool) {
	for i, c := range text {
		switch {
		case isLetter(c):
			length = i + 1
		case isDigit(c):
			length = i + 1
			hasDigit = true
		case length == 0, c != '.' && c != '-':
			return length, hasDigit
		}
	}

	return length, hasDigit
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return (c|0x20)-'a' < 26 || c == '_' }

// isErrorCode reports whether a word of some length that follows a text is a code, as in "errno 28".
func isErrorCode(before []byte, length int) bool {
	const maxLength = 5

	end := len(before)
	for end > 0 && end > len(before)-4 && !isLetter(before[end-1]) && before[end-1] != Wildcard[0] {
		end--
	}

	if length > maxLength {
		return false
	}

	for _, label := range [...]string{"status", "code", "errno", "sqlstate"} {
		if end >= len(label) && bytes.EqualFold(before[end-len(label):end], []byte(label)) {
			return true
		}
	}

	return false
}

// isVendorCode reports whether the word text[:length] is a code that forms a clause by itself, as in "ORA-00018" and
// "InvalidRequestException: HAPI-1223: unknown parameter".
func isVendorCode(before, text []byte, length int) bool {
	const minDigits, maxDigits = 3, 6

	beginsClause := len(before) == 0 || bytes.HasSuffix(before, []byte(": "))
	isWholeText := len(before) == 0 && length == len(text)

	if !isWholeText && (!beginsClause || !bytes.HasPrefix(text[length:], []byte(": "))) {
		return false
	}

	prefix := bytes.TrimRight(text[:length], "0123456789")
	digits := length - len(prefix)

	return len(prefix) > 0 && digits >= minDigits && digits <= maxDigits && len(bytes.Trim(prefix, "ABCDEFGHIJKLMNOPQRSTUVWXYZ-")) == 0
}

// isServerAddress reports whether the word text[:length] is a host that is followed by the port of a server.
func isServerAddress(text []byte, length int) bool {
	if length == len(text) || text[length] != ':' {
		return false
	}

	host, rest := text[:length], text[length+1:]
	digits, hasDigit := wordAt(rest)
	isHost := isLetter(host[0]) || bytes.Count(host, []byte(".")) == 3
	if !isHost || !hasDigit || digits > 5 {
		return false
	}

	port, err := strconv.Atoi(string(rest[:digits]))
	isRegistered := port >= 1024 && port < minEphemeralPort

	return err == nil && (isRegistered || port == 80 || port == 443)
}

// Shorten returns valid UTF-8 on one line. If that has more than maxBytes, it omits the middle.
func Shorten(text string, maxBytes int) string {
	text = strings.Join(strings.Fields(text), " ")
	if len(text) <= maxBytes {
		return strings.ToValidUTF8(text, "")
	}

	head, tail := text[:maxBytes/2], text[len(text)-maxBytes/2:]
	if i := strings.LastIndexByte(head, ' '); i > len(head)/2 {
		head = head[:i]
	}
	if i := strings.IndexByte(tail, ' '); i < len(tail)/2 {
		tail = tail[i+1:]
	}

	return strings.ToValidUTF8(head+" ... "+tail, "")
}

// IsErrorKey reports whether the key of an attribute suggests an error message, as "err",
// "grpc.error_message" and "job.failed.reason" do.
func IsErrorKey(key []byte) bool {
	for _, suffix := range [...]string{"message", "Message", "msg", "description", ".", "_"} {
		key = bytes.TrimSuffix(key, []byte(suffix))
	}

	switch string(key[bytes.LastIndexByte(key, '.')+1:]) {
	case "err", "error", "exception", "reason", "cause":
		return true
	}

	return false
}

// RootCause returns the line of a stack trace that describes its cause, or nil: the last "Caused by" of Java, or the last
// line of Python. The message of a Python OSError in a log record is only its number.
func RootCause(stack []byte) []byte {
	const prefix = "\nCaused by: "

	if bytes.HasPrefix(stack, []byte("Traceback (")) {
		stack = bytes.TrimSpace(stack)
		return stack[bytes.LastIndexByte(stack, '\n')+1:]
	}

	i := bytes.LastIndex(stack, []byte(prefix))
	if i < 0 {
		return nil
	}

	line, _, _ := bytes.Cut(stack[i+len(prefix):], []byte("\n"))

	return line
}

// AppendReason appends a further description of an error to text, unless text already says the same.
func AppendReason(text, reason []byte) []byte {
	reason = bytes.TrimSpace(reason[:min(len(reason), maxScannedBytes)])

	// A reason often repeats a message after the name of its type.
	_, message, hasType := bytes.Cut(reason, []byte(": "))

	switch {
	case len(text) > maxScannedBytes, bytes.Contains(text, reason):
		return text
	case bytes.Contains(reason, text):
		return append(text[:0], reason...)
	case hasType && bytes.Contains(text, message):
		return text
	}

	return append(append(text, ": "...), reason...)
}
