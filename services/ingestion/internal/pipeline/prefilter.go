package pipeline

import (
	"regexp"
	"regexp/syntax"
	"unicode"
)

// pattern is a regular expression with a prefilter of required bytes. One pass over the text rules
// out most matches for all patterns, whereas regexp takes about 100 ns per byte.
type pattern struct {
	re       *regexp.Regexp
	required []requirement
}

// byteSet is a set of bytes.
type byteSet [4]uint64

func (s *byteSet) add(b byte)     { s[b>>6] |= 1 << (b & 63) }
func (s byteSet) has(b byte) bool { return s[b>>6]&(1<<(b&63)) != 0 }

func (s byteSet) intersects(o byteSet) bool {
	return s[0]&o[0]|s[1]&o[1]|s[2]&o[2]|s[3]&o[3] != 0
}

// requirement states that every match contains at least count bytes from set.
type requirement struct {
	set   byteSet
	count int
}

func newPattern(text string) (pattern, error) {
	re, err := regexp.Compile(text)
	if err != nil {
		return pattern{}, err
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return pattern{}, err
	}
	return pattern{re, appendRequirements(tree, nil, 1)}, nil
}

// appendRequirements adds the requirements of x repeated the given number of times. It is
// conservative: alternations, for example, add none.
func appendRequirements(x *syntax.Regexp, required []requirement, times int) []requirement {
	switch x.Op {
	case syntax.OpLiteral:
		for _, r := range x.Rune {
			required = addRequirement(required, literalSet(r, x.Flags&syntax.FoldCase != 0), times)
		}
	case syntax.OpCharClass:
		required = addRequirement(required, classSet(x.Rune), times)
	case syntax.OpConcat:
		for _, sub := range x.Sub {
			required = appendRequirements(sub, required, times)
		}
	case syntax.OpCapture, syntax.OpPlus:
		required = appendRequirements(x.Sub[0], required, times)
	case syntax.OpRepeat:
		if x.Min > 0 {
			required = appendRequirements(x.Sub[0], required, times*x.Min)
		}
	}
	return required
}

func addRequirement(required []requirement, set byteSet, count int) []requirement {
	for i := range required {
		if required[i].set == set {
			required[i].count += count
			return required
		}
	}
	return append(required, requirement{set, count})
}

// addRune adds the first byte of r. A non-ASCII rune adds all non-ASCII bytes, because regexp
// treats invalid UTF-8 as U+FFFD.
func (s *byteSet) addRune(r rune) {
	if r <= unicode.MaxASCII {
		s.add(byte(r))
		return
	}
	s[2], s[3] = ^uint64(0), ^uint64(0)
}

func literalSet(r rune, fold bool) (s byteSet) {
	s.addRune(r)
	if fold {
		for f := unicode.SimpleFold(r); f != r; f = unicode.SimpleFold(f) {
			s.addRune(f)
		}
	}
	return s
}

// classSet converts a character class, given as pairs of inclusive bounds.
func classSet(ranges []rune) (s byteSet) {
	for i := 0; i+1 < len(ranges); i += 2 {
		for r := ranges[i]; r <= min(ranges[i+1], unicode.MaxASCII+1); r++ {
			s.addRune(r)
		}
		if ranges[i+1] > unicode.MaxASCII {
			s.addRune(ranges[i+1])
		}
	}
	return s
}

// matchesAny reports whether any pattern matches text.
func matchesAny(patterns []pattern, text []byte) bool {
	var present byteSet
	for _, b := range text {
		present.add(b)
	}
	for i := range patterns {
		if patterns[i].mayMatch(present, text) && patterns[i].re.Match(text) {
			return true
		}
	}
	return false
}

// mayMatch returns false only if the pattern cannot match. present is the set of bytes in text.
func (p *pattern) mayMatch(present byteSet, text []byte) bool {
	for i := range p.required {
		if !p.required[i].set.intersects(present) || len(text) < p.required[i].count {
			return false
		}
	}
	for i := range p.required {
		n := &p.required[i]
		if n.count == 1 {
			continue
		}
		count := 0
		for _, b := range text {
			if n.set.has(b) {
				count++
			}
		}
		if count < n.count {
			return false
		}
	}
	return true
}
