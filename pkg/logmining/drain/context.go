package drain

import "strings"

// identifiesEvent reports whether s is a level, the whole value of a message field, or the exception
// type of a stack trace.
func identifiesEvent(s segment) bool {
	if first := s.word(s.from); s.size() > 0 {
		startsLine := s.from == 0 || strings.HasSuffix(s.left(), "\n")
		if startsLine && isExceptionType(first) {
			return true
		}
		if isLevel(first) && !followsProse(s) {
			return true
		}
	}

	startsMessageField := isMessageKey(s.word(s.from-1)) && followsKey(s.left())
	if !startsMessageField {
		return false
	}

	endsField := s.to == s.len() || precedesKey(s) || strings.Contains(s.right(), `"`)
	return endsField || s.left() == "="
}

// isFunctionName reports whether s begins a message with a word in camel case.
func isFunctionName(s segment) bool {
	if s.size() == 0 {
		return false
	}

	beginsMessage := s.from == 0
	if !beginsMessage {
		beginsMessage = s.left() != " " && followsHeader(s)
	}
	if !beginsMessage {
		return false
	}

	w := s.word(s.from)
	end, _ := skip(w, 1, lower)
	return end > 2 && hasClass(w, end, upper)
}

// adjoinsLogger reports whether s is the logger or the message in "TIME LEVEL logger: message".
func adjoinsLogger(s segment) bool {
	if s.from == 0 || !strings.HasPrefix(s.Form, mark) {
		return false
	}

	adjoinsColon := s.left() == ": " || s.right() == ": "
	return adjoinsColon && roleBefore(s) != label && followsHeader(s)
}

func precedesKey(s segment) bool { return s.to < s.len() && followsKey(s.gap(s.to+1)) }

// roleBefore returns the role of the word directly before s, if any.
func roleBefore(s segment) role {
	if s.from == 0 {
		return 0
	}
	if left := s.left(); left == " " || left == ": " {
		return s.Words[s.from-1].role
	}

	return 0
}

// isLabeled reports whether the text before s introduces a value.
func isLabeled(s segment) bool {
	left := strings.TrimSpace(s.left())
	if left != "" {
		followsOpening := s.from > 0 && strings.Contains(":([>", left[len(left)-1:])
		followsColon := left == ":"
		return followsOpening && (followsColon || s.right() != " ")
	}

	switch s.word(s.from - 1) {
	case "state", "status", "from", "is", "now":
		return true
	case "to":
		return !isVerb(s)
	}

	return false
}

// isVerb reports whether s follows words such as "cannot" or "failed to".
func isVerb(s segment) bool {
	before := s.word(s.from - 1)
	if before == "to" && s.word(s.from-3) != "from" {
		before = s.word(s.from - 2)
	}
	return s.left() == " " && roleOf(before) == failure && before != "error"
}

// isDelimited reports whether the text before s can introduce free text.
func isDelimited(s segment) bool {
	left := strings.TrimSpace(s.left())
	if left == "" {
		return introducesCause(s.word(s.from - 1))
	}
	return strings.Contains(":([-", left[len(left)-1:]) || s.continuesField()
}

// followsProse reports whether the words before s resemble a sentence.
func followsProse(s segment) bool {
	return segment{s.pattern, 0, s.from}.has(participle | preposition | auxiliary)
}

// followsHeader reports whether the text before s could be only a header, with fields such as time,
// level, host and logger. s is then the beginning of the message.
func followsHeader(s segment) bool {
	startsWithProse := s.gap(0) == "" && !isUpperCase(s.word(0))
	if startsWithProse {
		return false
	}
	if s.continuesField() && precedesKey(s) {
		return false
	}

	return !followsProse(s) && !followsFailure(s)
}

// followsFailure reports whether the words before s report a failure. A level does not.
func followsFailure(s segment) bool {
	for i := range s.from {
		w := s.word(i)
		if s.Words[i].role != failure && !isExceptionType(w) && !introducesCause(w) {
			continue
		}

		isLeadingLevel := i == 0 && s.gap(0) != "" && isLevel(strings.ToUpper(w))
		inHeader := isUpperCase(w) || strings.HasPrefix(s.gap(i+1), "]") || isLeadingLevel
		if !inHeader && !(isMessageKey(s.word(i-1)) && s.gap(i) == "=") {
			return true
		}
	}

	return false
}
