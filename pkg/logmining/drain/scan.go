package drain

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/triflow/triflow/internal/truncate"
)

// Wildcard replaces the variable parts of a template.
const Wildcard = "<*>"

const (
	// mark is the one-byte representation of Wildcard in a form. NUL in the input is whitespace.
	mark = "\x00"
	// maxFormBytes limits the length of a form. The rest of a longer line is one value.
	maxFormBytes = 4 << 10
	// maxRescans limits how often a line's text is read ahead without being consumed, such as after
	// an unclosed quote. It keeps the scanning time linear.
	maxRescans = 8
)

// controlSequence matches terminal control sequences, such as colors (ECMA-48, section 5.4).
var controlSequence = regexp.MustCompile(`\x1b\[[0-?]*[@-~]`)

// Clean removes terminal control sequences and surrounding whitespace.
func Clean(line string) string {
	if strings.IndexByte(line, 0x1b) >= 0 {
		line = controlSequence.ReplaceAllLiteralString(line, "")
	}
	return strings.TrimSpace(line)
}

// scanner converts a line to its form, in which values are replaced by marks and whitespace is
// collapsed. The zero value is ready to use.
type scanner struct {
	line     string
	form     []byte
	copied   int // line[:copied] has been converted
	quoteEnd int // offset of the quote that closes the current key or message
	rescans  int
	// offsets, if not nil, receives the offset in the line of each byte of the form.
	offsets []int
}

// scan returns the form of a line without surrounding whitespace. It is valid until the next call.
func (s *scanner) scan(line string) []byte {
	s.line, s.form, s.copied, s.quoteEnd, s.rescans = line, s.form[:0], 0, -1, 0
	for i := 0; i < len(line) && len(s.form)+i-s.copied <= maxFormBytes; {
		end, c := skip(line, i, wordByte)
		switch {
		case end == i:
			i = s.punctuation(i)
		case c == lower|nonHex && byteAt(line, end) != ':' && !isLiteral(line[i:end]):
			i = end
		default:
			i = s.word(i, end, c)
		}
		if i+1 < len(line) && line[i] == ' ' && line[i+1] > ' ' {
			i++
		}
	}
	s.copyTo(len(line))
	if len(s.form) > maxFormBytes {
		s.form = append(s.form[:len(truncate.Prefix(string(s.form), maxFormBytes))], mark...)
	}

	s.line = ""
	return s.form
}

// copyTo appends the unconverted text before end to the form.
func (s *scanner) copyTo(end int) {
	end = min(end, s.copied+maxFormBytes+1)
	s.form = append(s.form, s.line[s.copied:end]...)
	for i := s.copied; s.offsets != nil && i <= end; i++ {
		s.offsets = append(s.offsets, i)
	}
}

// replace converts line[start:end] to c and returns end.
func (s *scanner) replace(start, end int, c byte) int {
	s.copyTo(start)
	s.form, s.copied = append(s.form, c), end
	return end
}

// mask converts line[start:end] to a mark and returns end. Values that are adjacent or joined by a
// colon or comma share a mark.
func (s *scanner) mask(start, end int) int {
	followsSeparator := start == s.copied+1 && (s.line[s.copied] == ':' || s.line[s.copied] == ',')
	joined := start == s.copied || followsSeparator
	if joined && len(s.form) > 0 && s.form[len(s.form)-1] == mark[0] {
		s.copied = end
		return end
	}

	return s.replace(start, end, mark[0])
}

// word consumes line[start:end] and any text that forms one value with it. Like the following
// methods, it returns the offset at which scanning continues.
func (s *scanner) word(start, end int, c class) int {
	if c&slash != 0 && end <= s.quoteEnd {
		if n := strings.Index(s.line[start:end], `\n`); n >= 0 {
			return s.escapedNewline(start, start+n)
		}
	}
	if n := valueEnd(s.line, start, end, c); n > start {
		if c&(dot|symbol|atSign) != 0 && c&slash == 0 {
			start += labelLen(s.line[start:min(n, end)])
		}
		return s.mask(start, n)
	}
	return end
}

// escapedNewline consumes the word at start and the \n at i within a quoted message. If an indented
// line follows, the rest of the message is a stack trace.
func (s *scanner) escapedNewline(start, i int) int {
	if _, c := skip(s.line[:i], start, wordByte); c&digit != 0 {
		s.mask(start, i)
	}
	if rest := s.line[i+2:]; strings.HasPrefix(rest, `\t`) || strings.HasPrefix(rest, "  ") || s.rescans >= maxRescans {
		return s.mask(i, s.quoteEnd)
	}
	s.rescans++
	return i + 2
}

func (s *scanner) punctuation(i int) int {
	switch c := s.line[i]; {
	case c <= ' ':
		return s.whitespace(i)
	case c == '=':
		return s.assignment(i)
	case c == '"', c == '`', c == '\'' && !hasClass(s.line, i-1, alphanumeric):
		return s.quoted(i)
	case c == '[':
		if end := listEnd(s.line, i+1); end > 0 {
			return s.mask(i+1, end)
		}
	case c == '{' && isEmbeddedObject(s.line, i):
		return max(i+1, s.fieldValue("", i))
	case c == '<' && strings.HasPrefix(s.line[i:], Wildcard):
		return s.mask(i, i+len(Wildcard))
	case c >= utf8.RuneSelf:
		_, size := utf8.DecodeRuneInString(s.line[i:])
		return i + size
	}
	return i + 1
}

// whitespace collapses a run of whitespace and masks the stack frames that follow it.
func (s *scanner) whitespace(i int) int {
	end, _ := skip(s.line, i, space)
	newline := strings.LastIndexByte(s.line[i:end], '\n')
	if newline < 0 {
		return s.replace(i, end, ' ')
	}
	s.replace(i, end, '\n')
	if n := framesEnd(s.line, i+newline+1); n > end {
		return s.mask(end, n)
	}
	return end
}

// assignment consumes the equals sign at i and the value after it.
func (s *scanner) assignment(i int) int {
	line, start := s.line, i+1
	if classes[previous(line, i)]&wordByte == 0 || byteAt(line, start) == '=' {
		return start
	}
	if byteAt(line, i-1) == ' ' && byteAt(line, start) == ' ' && !hasClass(line, start+1, space) {
		start++
	}
	if hasClass(line, start, digit) {
		return s.fieldValue("", start)
	}

	key := i
	for hasClass(line, key-1, wordByte) {
		key--
	}
	return s.fieldValue(line[key:i], start)
}

// fieldValue masks the value at i of a JSON or key=value field, unless it is a message.
func (s *scanner) fieldValue(key string, i int) int {
	switch line := s.line; byteAt(line, i) {
	case '"', '\'':
		end := s.closingQuote(i)
		if end < 0 || isMessageKey(key) {
			s.quoteEnd = end
			return i + 1
		}
		return s.mask(i+1, end) + 1
	case '[', '{', '(':
		if end := s.closingBracket(i); end > 0 {
			if !isMessageKey(key) && !hasMessageField(line[i:end]) {
				return s.maskContents(i, end)
			}
			s.rescans++
		}
	default:
		end := bareValueEnd(line, i)
		if end == i || isMessageKey(key) {
			break
		}
		if isOpeningBracket(byteAt(line, end)) && hasClass(line, i, upper) { // Point(1, 2)
			if closing := s.closingBracket(end); closing > 0 {
				return s.maskContents(end, closing)
			}
		}
		if isOpeningBracket(byteAt(line, end)) { // map[a:b]
			end = max(end, s.closingBracket(end)+1)
		}
		return s.mask(i, end)
	}
	return i
}

// maskContents masks the text, if any, between the brackets at the given offsets.
func (s *scanner) maskContents(opening, closing int) int {
	if closing > opening+1 {
		s.mask(opening+1, closing)
	}
	return closing + 1
}

// bareValueEnd returns the end of the unquoted field value at i, or i if there is none.
func bareValueEnd(line string, i int) int {
	end, c := skip(line, i, wordByte|wide)
	if end == i {
		return i
	}

	end = max(end, valueEnd(line, i, end, c))
	for {
		switch byteAt(line, end) {
		case ',', ':', '\'', '|':
			next, _ := skip(line, end+1, wordByte|wide)
			if next > end+1 && !followsKey(line[next:]) {
				end = next
				continue
			}
		}
		return trimEnd(line, i, end)
	}
}

// quoted masks the string at i, unless it is a key, a message or an HTTP request line.
func (s *scanner) quoted(i int) int {
	if i == s.quoteEnd {
		return i + 1
	}

	end := s.closingQuote(i)
	crossesOuterQuote := i < s.quoteEnd && end >= s.quoteEnd
	if end < 0 || crossesOuterQuote || hasClass(s.line, end+1, alphanumeric) {
		return i + 1
	}

	text, before := s.line[i+1:end], previous(s.line, i)
	startsField := before == '{' || before == ',' || before <= ' '
	if startsField && byteAt(s.line, end+1) == ':' {
		n, c := skip(text, 0, wordByte)
		containsValue := c&digit != 0 && !isNumberedName(text, c)
		if n < len(text) || containsValue {
			s.mask(i+1, end)
		}

		if byteAt(s.line, end+2) == ' ' && !hasClass(s.line, end+3, space) {
			end++
		}

		return s.fieldValue(text, end+2)
	}

	first, _, isSentence := strings.Cut(text, " ")
	startsMessage := i == 0 || before == ']'
	if isSentence && (startsMessage || isHTTPMethod(first)) {
		s.quoteEnd = end
		return i + 1
	}

	return s.mask(i+1, end) + 1
}

// closingQuote returns the offset of the unescaped quote that closes the one at i, or -1.
func (s *scanner) closingQuote(i int) int {
	if s.rescans >= maxRescans {
		return -1
	}

	line, quote := s.line, s.line[i]
	for j := i + 1; j < len(line); j++ {
		switch line[j] {
		case '\\':
			if j++; byteAt(line, j) == quote && byteAt(line, i-1) == '\\' {
				return j // an escaped string within a string
			}
		case quote:
			if quote == '"' || !hasClass(line, j+1, letter) {
				return j
			}
		}
	}
	s.rescans++
	return -1
}

// closingBracket returns the offset of the bracket that closes the one at i, or -1.
func (s *scanner) closingBracket(i int) int {
	for depth := 0; i < len(s.line) && s.rescans < maxRescans; i++ {
		switch s.line[i] {
		case '"':
			i = max(i, s.closingQuote(i))
		case '[', '{', '(':
			depth++
		case ']', '}', ')':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	s.rescans++
	return -1
}

// isEmbeddedObject reports whether the brace at i opens a JSON object that follows a word.
func isEmbeddedObject(line string, i int) bool {
	next := byteAt(line, i+1)
	startsKey := next == '"' || next == '\''
	followsWord := hasClass(line, i-2, lower) || hasClass(line, i-3, lower)
	return startsKey && followsWord
}

func hasMessageField(object string) bool {
	return strings.Contains(object, `"msg":`) || strings.Contains(object, `"message":`) || strings.Contains(object, `"event":`)
}
