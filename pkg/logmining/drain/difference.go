package drain

import "strings"

// The number of variants at which differing words become a parameter, by how likely they are to be
// one. A merge cannot be undone, so uncertain cases need more variants.
const (
	never    = 0
	certain  = 2
	likely   = 3
	possible = 4
	doubtful = 5
	unlikely = 8
)

// difference is a place in which two aligned patterns have different words.
type difference struct {
	own, other segment
	kind       gapKind // of the gap that would replace both
	variants   int     // needed to replace them
}

// compare returns the differences between a and b, or nil if any of them cannot be a parameter.
func compare(a, b *pattern, anchors []anchor) []difference {
	shared := len(anchors) - 1
	if shared == 0 {
		return nil
	}
	// Values are weaker evidence of a common statement than words.
	context := shared + min(strings.Count(a.Form, mark), strings.Count(b.Form, mark))/2
	var differences []difference
	for x, y := range segments(a, b, anchors) {
		if x.size()+y.size() == 0 {
			if !x.accepts(y) {
				return nil
			}
			continue
		}

		kind, variants := assess(x, y, context)
		if variants == never || len(differences) >= context {
			return nil
		}

		differences = append(differences, difference{x, y, kind, variants})
	}
	return differences
}

// assess returns the kind of parameter that x and y would be and the variants needed to confirm it.
// context measures how much the two patterns share.
func assess(x, y segment, context int) (gapKind, int) {
	if x.size() > y.size() {
		x, y = y, x
	}

	switch {
	case x.size() == 0 && x.accepts(y):
		return x.kind(), certain
	case identifiesEvent(x) || identifiesEvent(y):
		return valueGap, never
	case !areNames(x, y), x.has(auxiliary | preposition), y.has(auxiliary | preposition):
		return textGap, textVariants(x, y, context)
	case !x.has(failure|outcome) && !y.has(failure|outcome):
		return nameGap, nameVariants(x, y, context)
	case context < 2, !isLabeled(y) && !y.all(isUpperCase):
		return textGap, textVariants(x, y, context)
	case x.size() == 0 && x.kind() == nameGap:
		return stateGap, certain
	}

	return stateGap, possible
}

// areNames reports whether x and y are names or values with the same punctuation around them.
func areNames(x, y segment) bool {
	if x.size() == 0 {
		return countValues(x.text()) > 0 && y.isNames() && x.hasValuesFor(y)
	}
	return y.isNames() && x.isNames() && shape(x.masked(nameGap)) == shape(y.masked(nameGap))
}

// nameVariants returns the variants needed to replace names. x has no more words than y.
func nameVariants(x, y segment, context int) int {
	both := func(f func(string) bool) bool { return x.all(f) && y.all(f) }
	before := roleBefore(y)
	introduced := before&(label|preposition) != 0 || isLabeled(y)
	hasParticiple := x.has(participle) || y.has(participle)
	isInsertedMasked := x.size() == 0 && isMaskedIn(x, y)

	switch {
	case isFunctionName(x), isFunctionName(y), adjoinsLogger(y), x.hasMaskedValue() && y.hasMaskedValue():
		return never
	case hasParticiple && !isLabeled(y) && !both(isUpperCase):
		if x.has(participle) && y.has(participle) {
			return never
		}

		return unlikely
	case x.size() == 0 && y.continuesField() && !precedesKey(y):
		return likely
	case isInsertedMasked && (context > 1 || both(isIdentifier)):
		return certain
	case context < 2, isVerb(y), x.size() > 1 && y.isPlain() && !introduced:
		return unlikely
	case both(isIdentifier) && y.from > 0,
		y.size() == 1 && before == label && context > 2,
		y.size() == 1 && y.left() == ": " && y.right() == ", ":
		return certain
	case x.has(participle) && y.has(participle):
		return possible
	case introduced, both(isIdentifier), both(isQualified), both(isUpperCase) && y.from > 0:
		return likely
	case y.from == 0:
		return doubtful
	}

	return possible
}

// isMaskedIn reports whether the gap has a mark, not just a probable value, in place of the names.
func isMaskedIn(gap, names segment) bool {
	marks := strings.Count(gap.text(), mark)
	return marks > strings.Count(names.text(), mark) || marks == countValues(gap.text())
}

// textVariants returns the variants needed to replace arbitrary text. Text after a common prefix is
// usually a different message, so it must be a cause, be enclosed, or not resemble a message.
func textVariants(x, y segment, context int) int {
	if x.hasKey() || y.hasKey() {
		return never
	}
	if y.from == 0 || !sameDelimiter(x, y) {
		return never
	}
	if isVerb(y) || followsHeader(y) {
		return never
	}

	delimited := isDelimited(y)
	delimitedInContext := delimited && context > 1
	precedesWord := y.to < y.len()
	precedesDelimiter := precedesWord && y.right() != " "
	enclosed := precedesDelimiter || strings.ContainsAny(y.right(), ")]\n")
	isAnchored := context > 1 || enclosed
	isCause := delimited && isAnchored && followsFailure(y)
	isFieldValue := delimitedInContext && (enclosed || precedesKey(y))

	switch {
	case isCause, isFieldValue:
		if x.kind() != valueGap && x.size() == 0 {
			return likely
		}
		return doubtful
	case !delimited && namesOutcome(x), !delimited && namesOutcome(y):
		return never
	}

	hasMaskedValue := x.hasMaskedValue() || y.hasMaskedValue()
	bothPlain := x.isPlain() && y.isPlain()
	insideSentence := precedesWord && y.left() == " "
	resemblesMessage := x.has(failure|outcome|auxiliary) || y.has(failure|outcome|auxiliary)
	isPlainPhrase := bothPlain && !resemblesMessage && y.size() > 1

	switch {
	case delimitedInContext && followsProse(y) && !hasMaskedValue,
		insideSentence && bothPlain && context > 2:
		return doubtful
	case isPlainPhrase && (delimited || context > 1):
		return unlikely
	}

	return never
}

// namesOutcome reports whether s could be a name next to an outcome, as in "cart failed".
func namesOutcome(s segment) bool {
	return s.size() > 0 && (s.Words[s.from].role|s.Words[s.to-1].role)&(failure|outcome|participle) != 0
}

// sameDelimiter reports whether the texts x and y begin in the same way. x has no more words than y.
func sameDelimiter(x, y segment) bool {
	if x.size() == 0 {
		acceptsWords := x.kind() != valueGap || y.continuesField()
		return acceptsWords && matchForm(x.text(), y.text(), nil)
	}

	return shape(x.left()) == shape(y.left())
}
