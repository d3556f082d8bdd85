package filter

import (
	"bytes"
	"math"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// sketch describes the values of a field that has too many for a dictionary, and their elements.
type sketch struct {
	kinds valueKinds
	// The range covers integers, doubles, and strings that are numbers. It excludes NaN.
	minNumber, maxNumber float64
	// The range of the strings, each truncated to boundBytes.
	minString, maxString []byte
	trigrams             trigramFilter
	// digits is empty in the statistics of earlier versions, which ignore it.
	digits digitFilter
}

// valueKinds is a set of the kinds of values that a sketch has seen.
type valueKinds uint8

const (
	hasString valueKinds = 1 << iota
	hasNumber
	hasNumericString
	hasOther
)

// boundBytes is the length to which the bounds of strings are truncated. Truncation preserves order.
const boundBytes = 16

func truncate(text []byte) []byte { return text[:min(len(text), boundBytes)] }

// reset empties s and keeps its buffers.
func (s *sketch) reset() {
	s.kinds = 0
	s.minNumber = math.Inf(1)
	s.maxNumber = math.Inf(-1)
	s.trigrams = append(s.trigrams[:0], make([]byte, maxTrigramFilterBytes)...)
	s.digits = append(s.digits[:0], make([]byte, maxDigitFilterBytes)...)
}

// add adds v and its elements.
func (s *sketch) add(v otlp.Value) {
	if text, ok := v.StringBytes(); ok {
		s.addString(text)
		return
	}
	if x, ok := v.Float(); ok {
		s.kinds |= hasNumber
		s.extendRange(x)
		return
	}

	s.kinds |= hasOther
	for element := range v.Elements {
		s.add(element)
	}
}

func (s *sketch) addString(text []byte) {
	bound, isFirst := truncate(text), s.kinds&hasString == 0
	if isFirst || bytes.Compare(bound, s.minString) < 0 {
		s.minString = append(s.minString[:0], bound...)
	}
	if isFirst || bytes.Compare(bound, s.maxString) > 0 {
		s.maxString = append(s.maxString[:0], bound...)
	}

	s.kinds |= hasString
	s.trigrams.add(text)
	s.digits.add(text)

	if !mayBeNumber(text) {
		return
	}
	if number, ok := Text(string(text)).Number(); ok {
		s.kinds |= hasNumericString
		s.extendRange(number.Double)
	}
}

// mayBeNumber avoids the allocations of Value.Number for most strings that it rejects.
func mayBeNumber(text []byte) bool {
	points := 0
	for _, c := range text {
		switch {
		case c == '.':
			points++
		case '0' <= c && c <= '9', c == '+', c == '-', c == 'e', c == 'E':
		default:
			return false
		}
	}
	return points <= 1
}

func (s *sketch) extendRange(x float64) {
	if !math.IsNaN(x) {
		s.minNumber = min(s.minNumber, x)
		s.maxNumber = max(s.maxNumber, x)
	}
}

// appendTo appends the encoded sketch to dst.
func (s *sketch) appendTo(dst []byte) []byte {
	dst = append(dst, byte(s.kinds))
	if s.kinds&(hasNumber|hasNumericString) != 0 {
		dst = codec.AppendFloat(dst, s.minNumber)
		dst = codec.AppendFloat(dst, s.maxNumber)
	}
	if s.kinds&hasString != 0 {
		dst = codec.AppendBytes(dst, s.minString)
		dst = codec.AppendBytes(dst, s.maxString)
		dst = codec.AppendBytes(dst, []byte(s.trigrams))
		dst = append(dst, s.digits...)
	}
	return dst
}

// readSketch is the inverse of appendTo. The result aliases the buffer of r.
func readSketch(r *codec.Reader) sketch {
	s := sketch{kinds: valueKinds(r.Byte())}
	if s.kinds&(hasNumber|hasNumericString) != 0 {
		s.minNumber = r.Float()
		s.maxNumber = r.Float()
	}
	if s.kinds&hasString != 0 {
		s.minString = r.Bytes()
		s.maxString = r.Bytes()
		s.trigrams = r.Bytes()
		s.digits = r.Buf
	}
	return s
}

// maySatisfy reports whether one of the values may satisfy a condition on their field.
func (s *sketch) maySatisfy(condition Expr) bool {
	switch c := condition.(type) {
	case Comparison:
		return s.mayCompare(c.Op, c.Value)
	case Regexp:
		hasUnknownText := c.Text && s.kinds&(hasNumber|hasOther) != 0
		return hasUnknownText || s.mayMatchRegexp(&c)
	}
	return true // Exists
}

func (s *sketch) mayCompare(op Op, want Value) bool {
	switch {
	case want.Type.IsNumeric():
		return s.kinds&hasNumber != 0 && s.mayCompareNumber(op, want.Float())
	case want.Type == TypeString:
		return s.mayCompareString(op, want.Str)
	case s.kinds&hasOther != 0:
		return true
	case want.Type != TypeText:
		return false
	}

	number, isNumber := want.Number()
	if op != Equal {
		return s.kinds&(hasNumber|hasNumericString) != 0 && s.mayCompareNumber(op, number.Double)
	}

	// A text that is not a finite number can still be that of NaN or an infinity.
	mayEqualNumber := s.kinds&hasNumber != 0 && (!isNumber || s.mayCompareNumber(Equal, number.Double))
	return mayEqualNumber || s.mayCompareString(Equal, want.Str)
}

func (s *sketch) mayCompareNumber(op Op, want float64) bool {
	// Large integers that differ can convert to the same double.
	isRounded := math.Abs(want) >= maxExactInteger

	switch op {
	case Equal:
		return s.minNumber <= want && want <= s.maxNumber
	case Less, LessOrEqual:
		return Holds(s.minNumber, op, want) || (isRounded && s.minNumber == want)
	case Greater, GreaterOrEqual:
		return Holds(s.maxNumber, op, want) || (isRounded && s.maxNumber == want)
	}
	return true
}

func (s *sketch) mayCompareString(op Op, want string) bool {
	if s.kinds&hasString == 0 {
		return false
	}

	bound := truncate([]byte(want))
	mayBeLess := bytes.Compare(s.minString, bound) <= 0
	mayBeGreater := bytes.Compare(s.maxString, bound) >= 0

	switch op {
	case Equal:
		return mayBeLess && mayBeGreater && s.mayContain(want)
	case Less, LessOrEqual:
		return mayBeLess
	case Greater, GreaterOrEqual:
		return mayBeGreater
	}
	return true
}

func (s *sketch) mayMatchRegexp(r *Regexp) bool {
	if s.kinds&hasString == 0 {
		return false
	}
	if r.Negated {
		return true
	}

	prefix := truncate([]byte(r.prefix))
	allPrecede := bytes.Compare(s.maxString, prefix) < 0
	allFollow := bytes.Compare(s.minString, prefix) > 0 && !bytes.HasPrefix(s.minString, prefix)
	if allPrecede || allFollow {
		return false
	}

	for _, set := range r.required {
		if !s.mayContainAny(set) {
			return false
		}
	}
	return true
}

// mayContain reports whether one of the strings may contain text, in any case.
func (s *sketch) mayContain(text string) bool {
	return s.trigrams.mayContain(text) && s.digits.mayContain(text)
}

func (s *sketch) mayContainAny(set alternatives) bool {
	for _, l := range set {
		if s.mayContain(l.text) {
			return true
		}
	}
	return false
}
