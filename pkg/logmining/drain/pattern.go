package drain

import (
	"math/bits"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// pattern is a form divided into constant words and the gaps between them. Gaps hold punctuation,
// marks and probable values. The pattern of a template is replaced, never modified.
type pattern struct {
	Form string
	// Words ends with an empty word at the end of Form, so that every gap precedes a word.
	Words []word

	signature signature
}

// word is the text Form[Start:End] of a pattern.
type word struct {
	Start int32 `json:"s"`
	End   int32 `json:"e"`
	// Gap is the kind of the preceding gap.
	Gap gapKind `json:"g,omitempty"`

	role role
	hash uint32
}

// gapKind determines which words the marks of a gap match. Each kind includes the previous ones.
type gapKind uint8

const (
	valueGap gapKind = iota // no words
	nameGap                 // names and lists of names
	stateGap                // also outcomes such as "failed"
	textGap                 // any text
)

// signature is a Bloom filter of words with one hash function.
type signature [4]uint64

func (s *signature) common(t *signature) int {
	return bits.OnesCount64(s[0]&t[0]) + bits.OnesCount64(s[1]&t[1]) +
		bits.OnesCount64(s[2]&t[2]) + bits.OnesCount64(s[3]&t[3])
}

func (s *signature) size() int { return s.common(s) }

// parse divides a form into words, which it appends to buf. Text after limit words becomes a mark.
func parse(form string, limit int, buf []word) *pattern {
	p := &pattern{Form: form, Words: buf}
	for i := 0; i < len(form); {
		end, c := tokenEnd(form, i)
		if c&(letter|wide) != 0 && !isProbableValue(form, i, end, c) {
			if len(p.Words) == limit {
				p.Form = form[:i] + mark
				break
			}

			stop := end
			if strings.HasPrefix(form[i:end], "HTTP/") {
				stop = i + len("HTTP") // the version belongs to the gap
			}

			p.Words = append(p.Words, word{Start: int32(i), End: int32(stop)})
		}

		i = end
	}

	p.Words = append(p.Words, word{Start: int32(len(p.Form)), End: int32(len(p.Form))})
	p.index()
	return p
}

// tokenEnd returns the end and the class of the word or single other byte at i.
func tokenEnd(form string, i int) (int, class) {
	end, c := skip(form, i, wordByte|wide)
	if end == i {
		return i + 1, 0
	}
	if byteAt(form, end) == '\'' && hasClass(form, end+1, letter) {
		end, _ = skip(form, end+1, wordByte|wide)
	}
	return trimEnd(form, i, end), c
}

// isProbableValue reports whether form[start:end] is a numbered name, a unit, the method of a
// request or the type of a field value.
// These do not distinguish templates, and become wildcards only once they vary.
func isProbableValue(form string, start, end int, c class) bool {
	w := form[start:end]
	if previous(form, start) == '=' && isOpeningBracket(byteAt(form, end)) {
		return true
	}

	if c&digit != 0 {
		isConstant := strings.HasPrefix(w, "HTTP/") || isExceptionType(w) || c&wide != 0
		return !isConstant && byteAt(form, start-1) != '='
	}

	if previous(form, start) == mark[0] && isUnit(w) {
		return true
	}
	return byteAt(form, end+1) == mark[0] && isHTTPMethod(w)
}

// index computes the unexported fields.
func (p *pattern) index() {
	for i := range p.len() {
		hash := uint32(xxhash.Sum64String(p.word(i)))
		p.Words[i].hash, p.Words[i].role = hash, roleOf(p.word(i))
		p.signature[hash>>6&3] |= 1 << (hash & 63)
	}
}

// len returns the number of words, excluding the final empty one.
func (p *pattern) len() int { return len(p.Words) - 1 }

// word returns word i, or "" if i is negative.
func (p *pattern) word(i int) string {
	if i < 0 {
		return ""
	}
	return p.Form[p.Words[i].Start:p.Words[i].End]
}

// gap returns the text between words i-1 and i.
func (p *pattern) gap(i int) string { return segment{p, i, i}.text() }
