package drain

import (
	"bytes"
	"strings"
)

// segment is the words [from, to) of a pattern with the gaps around them. A segment without words is
// a single gap.
type segment struct {
	*pattern
	from, to int
}

func (s segment) size() int     { return s.to - s.from }
func (s segment) left() string  { return s.gap(s.from) }
func (s segment) right() string { return s.gap(s.to) }

func (s segment) text() string {
	if s.from == 0 {
		return s.Form[:s.Words[s.to].Start]
	}
	return s.Form[s.Words[s.from-1].End:s.Words[s.to].Start]
}

// inner returns the text without the outer gaps.
func (s segment) inner() string {
	if s.size() == 0 {
		return ""
	}
	return s.Form[s.Words[s.from].Start:s.Words[s.to-1].End]
}

// kind returns the most general kind of the gaps.
func (s segment) kind() gapKind {
	kind := valueGap
	for _, w := range s.Words[s.from : s.to+1] {
		kind = max(kind, w.Gap)
	}
	return kind
}

// has reports whether any word has one of the roles.
func (s segment) has(roles role) bool {
	for i := s.from; i < s.to; i++ {
		if s.Words[i].role&roles != 0 {
			return true
		}
	}
	return false
}

// hasMaskedValue reports whether the scanner found a value between the words.
func (s segment) hasMaskedValue() bool {
	return s.kind() == valueGap && strings.Contains(s.inner(), mark)
}

// isPlain reports whether there are only spaces and learned wildcards between the words.
func (s segment) isPlain() bool {
	for i := s.from + 1; i < s.to; i++ {
		if s.gap(i) != " " && s.Words[i].Gap == valueGap {
			return false
		}
	}
	return true
}

// masked returns the text with a mark in place of each name or list or, for a textGap, of all words.
func (s segment) masked(kind gapKind) string {
	text := s.left()
	if s.size() == 0 {
		return text
	}
	if s.continuesField() {
		text = strings.TrimSuffix(text, mark+" ")
	}

	for i := s.from + 1; i < s.to && kind != textGap; i++ {
		if gap := s.gap(i); strings.Trim(gap, " ,.") != "" {
			text += mark + gap
		}
	}
	return text + mark + s.right()
}

// continuesField reports whether the words directly follow an unquoted value, as in name=Ann Lee.
func (s segment) continuesField() bool {
	return strings.HasSuffix(s.left(), "="+mark+" ") || strings.HasSuffix(s.left(), "= "+mark+" ")
}

// hasKey reports whether any word is the key of a field.
func (s segment) hasKey() bool {
	for i := s.from; i < s.to; i++ {
		if followsKey(s.gap(i + 1)) {
			return true
		}
	}
	return false
}

func followsKey(gap string) bool {
	followsPlainKey := strings.HasPrefix(gap, "=") || strings.HasPrefix(gap, " =")
	followsQuotedKey := strings.HasPrefix(gap, `":`) || strings.HasPrefix(gap, "':")
	return followsPlainKey || followsQuotedKey
}

// isNames reports whether each run of space-separated words could be a name or a list.
func (s segment) isNames() bool {
	for from, to := s.from, s.from+1; to <= s.to; to++ {
		if to < s.to && s.gap(to) == " " {
			continue
		}
		if run := (segment{s.pattern, from, to}); run.size() > 1 && !run.isCompoundName() {
			return false
		}

		from = to
	}
	return !s.hasKey()
}

func (s segment) isCompoundName() bool {
	const maxWords = 4
	if s.has(failure | outcome | auxiliary | preposition | label) {
		return false
	}

	capitalized := hasClass(s.word(s.to-1), 0, upper)
	isProperName := capitalized && s.size() <= maxWords
	isNounPair := s.size() == 2 && !s.has(participle)
	return isProperName || isNounPair || s.all(isIdentifier)
}

// all reports whether f is true for every word.
func (s segment) all(f func(string) bool) bool {
	for i := s.from; i < s.to; i++ {
		if !f(s.word(i)) {
			return false
		}
	}
	return true
}

// accepts reports whether the gap s matches t without a change of its kind.
func (s segment) accepts(t segment) bool {
	switch kind := s.kind(); {
	case t.size() == 0:
		return compatibleGaps(s.text(), t.text())
	case kind == textGap:
		return matchForm(s.text(), t.text(), nil)
	case kind == valueGap, kind == nameGap && t.has(failure|outcome):
		return false
	}
	return t.isNames() && s.hasValuesFor(t)
}

// hasValuesFor reports whether the gap s has a value wherever t has a name or a value.
func (s segment) hasValuesFor(t segment) bool {
	masked := strings.ReplaceAll(t.masked(nameGap), mark+":"+mark, mark) // host:port is one value
	isList := strings.Contains(masked, mark+",")
	return (isList || countValues(s.text()) >= countValues(masked)) && shape(s.text()) == shape(masked)
}

// compatibleGaps reports whether two gaps can differ only because of their values.
func compatibleGaps(a, b string) bool {
	switch {
	case a == b:
		return true
	case a == "" || b == "":
		return a == mark || b == mark
	}
	return countValues(a)+countValues(b) > 0
}

// countValues returns the number of marks and probable values in a gap.
func countValues(gap string) int {
	n := 0
	for i := 0; i < len(gap); {
		end, c := tokenEnd(gap, i)
		if c&alphanumeric != 0 || gap[i] == mark[0] {
			n++
		}

		i = end
	}
	return n
}

// shape returns the punctuation of a gap with one mark for each sequence of values.
func shape(gap string) string {
	out := make([]byte, 0, 32)
	for i := 0; i < len(gap); {
		end, c := tokenEnd(gap, i)
		if c&alphanumeric == 0 && gap[i] != mark[0] {
			out = append(out, gap[i:end]...)
		} else if before := bytes.TrimRight(out, " ,:"); bytes.HasSuffix(before, []byte(mark)) && !bytes.HasSuffix(out, []byte(": ")) {
			out = before
		} else {
			out = append(out, mark...)
		}

		i = end
	}
	return string(out)
}
