package drain

import (
	"strings"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/truncate"
)

// Wildcard replaces the variable parts of a template.
const Wildcard = "<*>"

// maxLineBytes limits the prefix of a line that is mined.
const maxLineBytes = 4 << 10

// maxQuote limits the length of a quoted value, in bytes.
const maxQuote = 1 << 10

// Scanner tokenizes lines and masks values. The zero value is ready to use. It is not safe for
// concurrent use.
//
// Concatenating the tokens yields the line's canonical form, in which whitespace is collapsed and
// attached to the next token. Values separated only by punctuation become a single <*>.
type Scanner struct {
	line             string
	form             []byte // canonical form so far
	ends             []int  // end offset of each token in form
	start            int    // start offset of the current token
	masked           int    // end of the last <*> in form when only separators follow it, else -1
	tokensBeforeMask int    // number of complete tokens before that <*>
	messageEnd       int    // index of the quote that closes the current message, or -1
}

// Scan returns the first limit tokens of line. They are valid until the next call.
func (s *Scanner) Scan(line string, limit int) Tokens {
	line = truncate.Prefix(line, maxLineBytes)
	s.line, s.form, s.ends, s.start, s.masked = line, s.form[:0], s.ends[:0], 0, -1
	s.messageEnd = -1
	for i := 0; i < len(line) && len(s.ends) < limit; {
		i = s.step(i)
	}
	s.closeToken()
	s.ends = s.ends[:min(len(s.ends), limit)]
	s.form = s.form[:s.tokenStart(len(s.ends))]
	return Tokens{form: s.form, ends: s.ends}
}

// step consumes the input at i and returns the next offset.
func (s *Scanner) step(i int) int {
	switch c := s.line[i]; {
	case isSpace(c):
		s.closeToken()
		for i < len(s.line) && isSpace(s.line[i]) {
			i++
		}
		if i < len(s.line) && len(s.form) > 0 {
			s.form = append(s.form, ' ')
		}
		return i
	case i == s.messageEnd:
		s.literal(s.line[i : i+1])
		return i + 1
	case c == '"' || c == '\'' && s.atWordStart(i):
		return s.quoted(i)
	case c == '=':
		return s.assignment(i)
	case isSeparator(c):
		s.literal(s.line[i : i+1])
		if i+1 == len(s.line) || !isSeparator(s.line[i+1]) {
			if s.hasWord() {
				s.closeToken()
			}
		}
		return i + 1
	}
	if n := datePrefixLen(s.line[i:]); n > 0 {
		s.mask()
		return i + n
	}
	end := wordEnd(s.line, i)
	s.word(s.line[i:end])
	return end
}

// assignment masks the value after an equals sign, unless it is a message (msg=…) or opens a
// bracket.
func (s *Scanner) assignment(i int) int {
	key := s.form[s.start:]
	text := isMessageKey(key)
	i++
	s.literal("=")
	s.closeToken()
	blanks := i
	for blanks < len(s.line) && s.line[blanks] == ' ' {
		blanks++
	}
	if len(key) == 0 || text || blanks == len(s.line) || blanks > i+2 {
		return i
	}
	end := valueEnd(s.line, blanks)
	if end == blanks || blanks > i && end < len(s.line) && s.line[end] == '=' {
		return i
	}
	if blanks > i {
		s.form = append(s.form, ' ')
	}
	s.mask()
	return end
}

// valueEnd returns the end of the bracketed list or delimited value at i.
func valueEnd(line string, i int) int {
	if line[i] == '[' {
		if n := strings.IndexByte(line[i:], ']'); n > 0 && !strings.Contains(line[i:i+n], "=") {
			return i + n + 1
		}
	}
	for i < len(line) && !isSpace(line[i]) && !isSeparator(line[i]) && line[i] != '"' && line[i] != '=' {
		i++
	}
	return i
}

// quoted masks a quoted string, unless it is a JSON key or a message.
func (s *Scanner) quoted(i int) int {
	quote := s.line[i : i+1]
	end := closingQuote(s.line, i)
	if end < 0 || quote == "'" && end+1 < len(s.line) && isWordByte(s.line[end+1]) {
		s.literal(quote)
		return i + 1
	}
	if end+1 < len(s.line) && s.line[end+1] == ':' {
		s.literal(s.line[i : end+2])
		s.closeToken()
		return end + 2
	}
	n := len(s.ends)
	if isRequestLine(s.line[i+1:end]) || n > 0 && len(s.form) == s.start && isMessageKey(s.form[s.tokenStart(n-1):s.ends[n-1]]) {
		s.messageEnd = end
		s.literal(quote)
		return i + 1
	}
	s.literal(quote)
	s.mask()
	s.literal(quote)
	return end + 1
}

// mask writes a wildcard, merging it with the previous one if only separators intervene.
func (s *Scanner) mask() {
	if s.masked >= 0 {
		s.form = s.form[:s.masked]
		s.ends = s.ends[:s.tokensBeforeMask]
		s.start = s.tokenStart(len(s.ends))
		return
	}
	s.form = append(s.form, Wildcard...)
	s.masked, s.tokensBeforeMask = len(s.form), len(s.ends)
}

// literal writes unmasked text.
func (s *Scanner) literal(text string) {
	s.form = append(s.form, text...)
	if s.masked >= 0 && !isListSeparator(text) {
		s.masked = -1
	}
}

// closeToken ends the current token unless it is empty or only a leading space.
func (s *Scanner) closeToken() {
	if open := s.form[s.start:]; len(open) > 0 && !(len(open) == 1 && open[0] == ' ') {
		s.ends = append(s.ends, len(s.form))
		s.start = len(s.form)
	}
}

// hasWord reports whether the current token contains anything but separators.
func (s *Scanner) hasWord() bool {
	for _, c := range s.form[s.start:] {
		if c != ' ' && !isSeparator(c) {
			return true
		}
	}
	return false
}

func (s *Scanner) atWordStart(i int) bool { return i == 0 || !isWordByte(s.line[i-1]) }

func (s *Scanner) tokenStart(n int) int {
	if n == 0 {
		return 0
	}
	return s.ends[n-1]
}

// closingQuote returns the index of the unescaped quote that closes the one at i, or -1. Lookahead is
// limited to maxQuote bytes to avoid quadratic time.
func closingQuote(line string, i int) int {
	for j := i + 1; j < min(len(line), i+maxQuote); j++ {
		switch line[j] {
		case '\\':
			j++
		case line[i]:
			return j
		}
	}
	return -1
}

// wordEnd returns the end of the word at i. Words include inner colons (10:15, ::1) and, in paths
// and URLs, equals signs.
func wordEnd(line string, i int) int {
	j := i
	path := line[i] == '/'
	for j < len(line) {
		c := line[j]
		if c == ':' && j+1 < len(line) && (isWordByte(line[j+1]) || line[j+1] == '/' || line[j+1] == ':') {
			path = path || strings.HasPrefix(line[j:], "://")
			j++
			continue
		}
		if isSpace(c) || isSeparator(c) || c == '"' || c == '=' && !path {
			break
		}
		j++
	}
	return max(j, i+1)
}

// isMessageKey reports whether a key's value is a message or category rather than a variable.
func isMessageKey(key []byte) bool {
	if n := len(key); n > 0 && (key[n-1] == '=' || key[n-1] == ':') {
		key = key[:n-1]
	}
	for len(key) > 0 && (key[0] == ' ' || isSeparator(key[0])) {
		key = key[1:]
	}
	switch string(key) {
	case "msg", "message", "level", "lvl", "severity", "event", "logger", "component",
		`"msg"`, `"message"`, `"level"`, `"severity"`, `"event"`, `"logger"`, `"component"`:
		return true
	}
	return false
}

// isRequestLine reports whether text resembles `GET /cart HTTP/1.1`, whose method should be kept.
func isRequestLine(text string) bool {
	i := 0
	for i < len(text) && text[i] >= 'A' && text[i] <= 'Z' {
		i++
	}
	return i >= 3 && i+1 < len(text) && text[i] == ' ' && text[i+1] == '/'
}

func isListSeparator(text string) bool {
	for i := range len(text) {
		switch text[i] {
		case ' ', ',', ';', ':', '/', '-', '.', '_', '|', '@', '#', '+':
		default:
			return false
		}
	}
	return true
}

func isSpace(c byte) bool {
	return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\v' || c == '\f'
}

func isSeparator(c byte) bool {
	switch c {
	case ',', ';', '(', ')', '[', ']', '{', '}', '<', '>', '|', ':':
		return true
	}
	return false
}

func isWordByte(c byte) bool {
	return isDigit(c) || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= utf8.RuneSelf
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
