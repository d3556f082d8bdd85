package drain

import "strings"

// word writes a word with its values masked. Paths, URLs, addresses, UUIDs and hex numbers are
// masked entirely, and other words (blk_12, node-3) by segment.
func (s *Scanner) word(w string) {
	body := strings.TrimRight(w, ".!?…")
	if body == "" {
		s.literal(w)
		return
	}
	if isValue(body) {
		s.mask()
	} else {
		s.segments(body)
	}
	if len(body) < len(w) {
		s.literal(w[len(body):])
	}
}

func isValue(w string) bool {
	switch {
	case w[0] == '/' && len(w) > 1, strings.HasPrefix(w, "./"), strings.HasPrefix(w, "../"):
		return true
	case strings.Contains(w, "://"):
		return true
	case strings.HasPrefix(w, "0x"), strings.HasPrefix(w, "0X"):
		return len(w) > 2 && isHex(w[2:])
	case strings.Count(w, ":") >= 2 && isHex(w):
		return true
	case len(w) == 36 && w[8] == '-' && w[13] == '-':
		return true
	case len(w) > 3 && w[1] == ':' && w[2] == '\\':
		return true
	}
	at := strings.IndexByte(w, '@')
	return at > 0 && strings.IndexByte(w[at:], '.') > 1 || isHost(w)
}

// isHost detects host names: three or more labels with a port or two digits, which package names
// rarely have.
func isHost(w string) bool {
	name, port, found := strings.Cut(w, ":")
	dots, digits := 0, 0
	for i := range len(name) {
		switch c := name[i]; {
		case c == '.':
			dots++
		case isDigit(c):
			digits++
		case !isWordByte(c) && c != '-':
			return false
		}
	}
	if found {
		return dots >= 1 && port != "" && isDigit(port[0]) && isDigit(port[len(port)-1])
	}
	return dots >= 2 && digits >= 2
}

// datePrefixLen returns the length of the day and month that line starts with ("Sun Jul"), else 0.
func datePrefixLen(line string) int {
	const days, months = "MonTueWedThuFriSatSun", "JanFebMarAprMayJunJulAugSepOctNovDec"
	if len(line) < 7 || line[3] != ' ' || len(line) > 7 && isWordByte(line[7]) {
		return 0
	}
	if d, m := strings.Index(days, line[:3]), strings.Index(months, line[4:7]); d < 0 || d%3 != 0 || m < 0 || m%3 != 0 {
		return 0
	}
	return 7
}

// segments writes w segment by segment. A number's sign is masked with the number.
func (s *Scanner) segments(w string) {
	from := 0
	if len(w) > 1 && (w[0] == '-' || w[0] == '+') && isDigit(w[1]) {
		from = 1
	}
	for from < len(w) {
		end := from
		for end < len(w) && !isSegmentDelimiter(w[end]) {
			end++
		}
		if end > from {
			s.segment(w[from:end])
		}
		if end < len(w) {
			s.literal(w[end : end+1])
			end++
			if end+1 < len(w) && w[end] == '-' && isDigit(w[end+1]) {
				end++
			}
		}
		from = end
	}
}

// segment writes a value as <*>, a name with a numeric suffix as name<*>, and other text unchanged.
func (s *Scanner) segment(g string) {
	first, last, runs := digitRuns(g)
	switch {
	case runs == 0 && !(len(g) >= 16 && isHex(g)):
		s.literal(g)
	case first == 0, runs > 1, len(g) >= 6 && isHex(g):
		s.mask()
	case last == len(g):
		s.literal(g[:first])
		s.mask()
	default:
		s.literal(g)
	}
}

// digitRuns returns the start of the first digit run, the end of the last, and the number of runs.
func digitRuns(g string) (first, last, runs int) {
	for i := range len(g) {
		if !isDigit(g[i]) {
			continue
		}
		if runs == 0 {
			first = i
		}
		if i == 0 || !isDigit(g[i-1]) {
			runs++
		}
		last = i + 1
	}
	return first, last, runs
}

// isHex reports whether g contains only hex digits and colons.
func isHex(g string) bool {
	for i := range len(g) {
		if g[i] == ':' {
			continue
		}
		c := g[i] | 0x20
		if !isDigit(g[i]) && !(c >= 'a' && c <= 'f') {
			return false
		}
	}
	return true
}

func isSegmentDelimiter(c byte) bool {
	switch c {
	case '.', '-', '_', ':', '/', '@', '#', '+', '\\', '$', '&', '*', '~':
		return true
	}
	return false
}
