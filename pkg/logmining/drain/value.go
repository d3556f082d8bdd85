package drain

import "strings"

// valueEnd returns the end of the value that begins with the word line[start:end] of class c, or 0
// if the word does not begin a value.
func valueEnd(line string, start, end int, c class) int {
	if byteAt(line, end) == ':' {
		if n := colonValueEnd(line, start, end, c); n > 0 {
			return n
		}
	}

	if c&alphanumeric == 0 {
		if line[start:end] == "/" && hasClass(line, start-2, upper) { // GET /
			return end
		}

		return 0
	}

	end = trimEnd(line, start, end)
	switch w := line[start:end]; {
	case c&slash != 0 && strings.HasPrefix(w, "HTTP/"):
	case c&slash != 0 && isPath(w):
		if byteAt(line, end) == '?' || byteAt(line, end) == '=' {
			return urlEnd(line, end)
		}

		return end
	case c&digit != 0:
		if c&letter == 0 || !isNumberedName(w, c) {
			return end
		}
	case isLiteral(w), c&nonHex == 0 && len(w) >= 8, isEmailOrHost(w, c):
		return end
	case c&lower == 0:
		return sqlEnd(line, start, end)
	case len(w) == 3 && c&upper != 0:
		return dateEnd(line, start)
	}

	return 0
}

// isEmailOrHost reports whether the word w of class c is an email address or a host name.
func isEmailOrHost(w string, c class) bool {
	return c&dot != 0 && (c&atSign != 0 || isHostName(w))
}

// labelLen returns the length of the constant prefix of a value such as "worker#3", "Thread@1f", "dump.7" or
// "loading...5".
func labelLen(w string) int {
	name, _ := skip(w, 0, letter)
	end, _ := skip(w, name, dot)
	separator := byteAt(w, name)
	isObjectHash := separator == '@' && !strings.Contains(w, ".") && !hasClass(w, 0, lower)

	switch {
	case separator == '#', isObjectHash:
		end++
	case end < name+2: // not an ellipsis
		_, rest := skip(w, end, wordByte)
		hasNumericSuffix := name >= 2 && end > name && rest == digit
		if !hasNumericSuffix {
			return 0
		}
	}

	if end == len(w) {
		return 0
	}

	return end
}

// colonValueEnd is valueEnd for URLs, Windows paths, host:port, and IPv6 and MAC addresses.
func colonValueEnd(line string, start, end int, c class) int {
	precedesPort := c&dot != 0 && hasClass(line, end+1, digit)

	switch {
	case strings.HasPrefix(line[end:], "://"), end == start+1 && byteAt(line, end+1) == '\\':
		return urlEnd(line, end)
	case precedesPort && (c&upper == 0 || isQualified(line[start:end])):
		return end
	case c&nonHex != 0 || end-start > 4:
		return 0
	}

	const maxColons = 32
	colons := 0
	for ; colons < maxColons && byteAt(line, end) == ':'; colons++ {
		next, group := skip(line, end+1, alphanumeric)
		endsAddress := group == 0 && byteAt(line, next) != ':'
		if group&nonHex != 0 || endsAddress {
			break
		}

		end, c = next, c|group
	}

	isShortIPv6 := colons >= 2 && c&digit != 0
	if colons >= 5 || isShortIPv6 {
		return end
	}

	return 0
}

// urlEnd returns the end of a URL that continues at i.
func urlEnd(line string, i int) int {
	for {
		end, _ := skip(line, i+1, wordByte|wide)
		c := byteAt(line, end)
		inQuery := c == '?' || c == '='
		joinsWords := (c == ':' || c == ',') && hasClass(line, end+1, wordByte)
		if !inQuery && !joinsWords {
			return trimEnd(line, i, end)
		}

		i = end
	}
}

// isPath distinguishes paths from words such as "read/write".
func isPath(w string) bool {
	return hasClass(w, 0, slash) || strings.Contains(w, ".") || strings.Count(w, "/")+strings.Count(w, `\`) > 1
}

// isNumberedName reports whether w is a name with one short number, such as eth0 or IPv6, which can
// be either a constant or a value.
func isNumberedName(w string, c class) bool {
	isHexNumber := c&nonHex == 0 && len(w) > 2
	if isHexNumber || c&atSign != 0 {
		return false
	}

	start := 0
	for start < len(w) && classes[w[start]] != digit {
		start++
	}

	if !hasClass(w, start-1, letter) {
		return false
	}

	end, _ := skip(w, start, digit)
	precedesWord := hasClass(w, end, upper) && hasClass(w, end+1, lower) && hasClass(w, end+2, lower) // Sha256Digest
	if end-start > 2 && !precedesWord {
		return false
	}

	_, rest := skip(w, end, wordByte)
	return rest&digit == 0 && (c&dot == 0 || !isHostName(w))
}

// isHostName recognizes common top-level domains and reverse domain names without a class name.
func isHostName(w string) bool {
	i := strings.LastIndexByte(w, '.')
	switch w[i+1:] {
	case "com", "org", "net", "edu", "gov", "io", "local", "internal", "svc":
		return i > 0
	}

	if len(w)-i == len(".uk") && hasClass(w, i+1, lower) && isQualified(w) {
		return true
	}

	isReverseDomain := strings.HasPrefix(w, "com.") || strings.HasPrefix(w, "org.")
	return isReverseDomain && i > 3 && hasClass(w, i+1, lower)
}

// dateEnd returns the end of a date at i that begins with a weekday or month, or 0.
func dateEnd(line string, i int) int {
	const maxFields = 7
	last := 0
	for range maxFields {
		end, c := skip(line, i, alphanumeric)
		isZone := last > 0 && c&^nonHex == upper && isTimeZone(line[i:end])
		if c == digit || isZone {
			for byteAt(line, end) == ':' && hasClass(line, end+1, digit) {
				end, _ = skip(line, end+1, digit)
			}

			last = end
		} else if !isCalendarName(line[i:end]) {
			break
		}

		for i = end; i < min(len(line), end+2) && (line[i] == ' ' || line[i] == ','); {
			i++
		}
	}

	return last
}

func isTimeZone(w string) bool {
	if w == "UTC" || w == "GMT" {
		return true
	}
	return len(w) == 3 && (w[1:] == "ST" || w[1:] == "DT")
}

// sqlEnd returns the end of an SQL statement within a message, or 0. Its first word is
// line[start:end].
func sqlEnd(line string, start, end int) int {
	if start == 0 || !startsSQL(line[start:end], line[end:min(len(line), end+512)]) {
		return 0
	}

	for depth := 0; end < len(line); end++ {
		switch line[end] {
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			depth--
		}

		if depth < 0 || startsSeparator(line[end:]) {
			break
		}
		if depth == 0 && startsOutcome(line, end) {
			break
		}
	}

	return end
}

// startsSeparator reports whether text begins with a separator between the parts of a record.
func startsSeparator(text string) bool {
	return strings.HasPrefix(text, "\nexception.") || strings.HasPrefix(text, " -- ") || strings.HasPrefix(text, " | ")
}

// startsOutcome reports whether the text at i, within a statement, is a space and a verb that states its
// result. After a keyword, comma or operator, the same word is a column or a table.
func startsOutcome(line string, i int) bool {
	if line[i] != ' ' || hasClass(line, i-1, upper) || strings.IndexByte(",=<>", line[i-1]) >= 0 {
		return false
	}

	switch end, _ := skip(line, i+1, alphanumeric); strings.TrimSuffix(line[i+1:end], ".") {
	case "failed", "succeeded", "completed", "finished", "took", "returned", "timed", "was", "exceeded":
		return strings.Count(line[max(0, i-maxFormBytes):i], "'")%2 == 0 // not in a string literal
	}
	return false
}

func startsSQL(keyword, rest string) bool {
	switch keyword {
	case "SELECT":
		return strings.Contains(rest, " FROM ") || hasClass(rest, 1, digit)
	case "UPDATE":
		return strings.Contains(rest, " SET ")
	case "INSERT":
		return strings.HasPrefix(rest, " INTO ")
	case "DELETE":
		return strings.HasPrefix(rest, " FROM ")
	}
	return false
}

// listEnd returns the offset of the bracket that closes two or more comma-separated words at i, or 0.
func listEnd(line string, i int) int {
	for items := 1; ; items++ {
		i, _ = skip(line, i, wordByte)
		if c := byteAt(line, i); c == ']' && items > 1 {
			return i
		} else if c != ',' {
			return 0
		}

		i, _ = skip(line, i+1, space)
	}
}

// framesEnd returns the end of the stack frames that begin at offset i, the start of a line, or 0.
func framesEnd(text string, i int) int {
	end := 0
	for i < len(text) {
		line, rest, _ := strings.Cut(text[i:], "\n")
		isContinuation := hasClass(line, 0, space) || strings.HasPrefix(line, "Caused by: ")
		continues := end > 0 && isContinuation
		if !continues && !isFrame(strings.TrimSpace(line), rest) {
			break
		}

		end = i + len(line)
		i = end + 1
	}

	return end
}

// isFrame recognizes the stack frames of Java, JavaScript, .NET, Python, Go, Ruby, PHP, C++ and
// Rust. rest is the text after the line.
func isFrame(line, rest string) bool {
	for _, prefix := range [...]string{"at ", `File "`, "goroutine ", "...", "--- End of "} {
		if strings.HasPrefix(line, prefix) {
			return true
		}
	}

	next, _, _ := strings.Cut(rest, "\n")
	number, _ := skip(line, 0, digit)
	switch {
	case strings.HasPrefix(next, "\t") && strings.Contains(next, ".go:"), // Go
		strings.Contains(line, ":in "),                       // Ruby
		byteAt(line, 0) == '#' && hasClass(line, 1, digit),   // PHP and C++
		number > 0 && strings.HasPrefix(line[number:], ": "): // Rust
		return true
	}
	return false
}
