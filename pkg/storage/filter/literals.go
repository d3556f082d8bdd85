package filter

import (
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// literal is a string that occurs in a regular expression.
type literal struct {
	text     string
	foldCase bool
}

// alternatives is a set of literals, at least one of which occurs in every match.
type alternatives []literal

// requiredLiterals returns the literals that the matches of re contain. It is a simplified form of
// the analysis in Cox, "Regular Expression Matching with a Trigram Index", 2012.
func requiredLiterals(re *syntax.Regexp) (all []alternatives) {
	switch re.Op {
	case syntax.OpLiteral:
		return []alternatives{{{text: string(re.Rune), foldCase: re.Flags&syntax.FoldCase != 0}}}
	case syntax.OpCapture, syntax.OpPlus:
		return requiredLiterals(re.Sub[0])
	case syntax.OpRepeat:
		if re.Min > 0 {
			return requiredLiterals(re.Sub[0])
		}
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			all = append(all, requiredLiterals(sub)...)
		}
	case syntax.OpAlternate:
		var union alternatives
		for _, sub := range re.Sub {
			branch := mostSelective(requiredLiterals(sub))
			if branch == nil {
				return nil
			}

			union = append(union, branch...)
		}

		all = append(all, union)
	}
	return all
}

// mostSelective returns the set whose shortest literal is longest, or nil if there is none.
func mostSelective(sets []alternatives) (best alternatives) {
	bestBytes := 0
	for _, set := range sets {
		shortest := len(set[0].text)
		for _, l := range set {
			shortest = min(shortest, len(l.text))
		}

		if shortest > bestBytes {
			best = set
			bestBytes = shortest
		}
	}
	return best
}

// exactBytes returns the literals as bytes, or nil if one of them also matches other bytes.
func (a alternatives) exactBytes() (all [][]byte) {
	for _, l := range a {
		matchesInvalidUTF8 := strings.ContainsRune(l.text, utf8.RuneError)
		if l.foldCase || matchesInvalidUTF8 {
			return nil
		}

		all = append(all, []byte(l.text))
	}
	return all
}

// maxSubstrings keeps the search for substrings cheaper than the evaluation of a filter.
const maxSubstrings = 4

// Substrings returns sets of literals from the regular expressions in e. The encoded attributes of
// every match of e among the spans of s contain at least one element of each set. s may be empty.
func (s Statistics) Substrings(e Expr) (all [][][]byte) {
	count := 0
	for _, conjunct := range Conjuncts(e) {
		r, ok := conjunct.(Regexp)
		if !ok || r.Negated || r.Field.Intrinsic != "" {
			continue
		}

		// Only the text form of a string occurs in its encoding.
		if r.Text && !s.hasOnlyStrings(r.Field.Key) {
			continue
		}

		for _, required := range r.required {
			if set := required.exactBytes(); set != nil && count+len(set) <= maxSubstrings {
				all = append(all, set)
				count += len(set)
			}
		}
	}
	return all
}
