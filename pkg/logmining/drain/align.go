package drain

import (
	"iter"
	"slices"
	"strings"
)

// anchor holds the indexes of equal words in two patterns. An alignment is an increasing list of
// anchors that ends with the final empty words.
type anchor struct{ a, b int }

func sameWord(a *pattern, i int, b *pattern, j int) bool {
	return a.Words[i].hash == b.Words[j].hash && a.word(i) == b.word(j)
}

// segments yields the parts of a and b before each anchor.
func segments(a, b *pattern, anchors []anchor) iter.Seq2[segment, segment] {
	return func(yield func(segment, segment) bool) {
		var from anchor
		for _, to := range anchors {
			if !yield(segment{a, from.a, to.a}, segment{b, from.b, to.b}) {
				return
			}

			from = anchor{to.a + 1, to.b + 1}
		}
	}
}

// match returns an alignment of all words of p with q in which the gaps of p accept the rest of q.
// It returns nil if it finds none within a linear number of steps.
func (p *pattern) match(q *pattern) []anchor {
	if p.len() > q.len() || p.signature.common(&q.signature) < p.signature.size() {
		return nil
	}

	if p.len() == 0 {
		sameShape := q.len() == 0 && shape(p.Form) == shape(q.Form)
		if !sameShape {
			return nil
		}
	}

	anchors := make([]anchor, len(p.Words))
	steps := 8 * len(q.Words)
	var extend func(i, from int) bool
	extend = func(i, from int) bool {
		for j := from; j <= q.len() && steps > 0; j++ {
			steps--
			aligns := sameWord(p, i, q, j) && (segment{p, i, i}).accepts(segment{q, from, j})
			isLast := i == p.len()
			if aligns && (isLast || extend(i+1, j+1)) {
				anchors[i] = anchor{i, j}
				return true
			}

			if p.Words[i].Gap == valueGap {
				break
			}
		}

		return false
	}

	if !extend(0, 0) {
		return nil
	}

	return anchors
}

// align returns a longest common subsequence of the words of a and b.
func align(a, b *pattern) []anchor {
	var buf [256]uint16 // avoids an allocation for most lines
	width := len(b.Words)
	length := append(buf[:0], make([]uint16, len(a.Words)*width)...)

	for i := a.len() - 1; i >= 0; i-- {
		for j := b.len() - 1; j >= 0; j-- {
			if k := i*width + j; a.Words[i].hash == b.Words[j].hash {
				length[k] = length[k+width+1] + 1
			} else {
				length[k] = max(length[k+1], length[k+width])
			}
		}
	}

	anchors := make([]anchor, 0, length[0]+1)
	for i, j := 0, 0; i < a.len() && j < b.len(); {
		switch k := i*width + j; {
		case sameWord(a, i, b, j):
			anchors = append(anchors, anchor{i, j})
			i, j = i+1, j+1
		case length[k+width+1] == length[k]:
			i, j = i+1, j+1
		case length[k+width] == length[k]:
			i++
		default:
			j++
		}
	}
	return append(anchors, anchor{a.len(), b.len()})
}

// commonEnds returns the anchors that belong to a common prefix or suffix, excluding the items of a
// list that continues between them.
func commonEnds(a, b *pattern, anchors []anchor) []anchor {
	i, j := 0, len(anchors)-1
	for i < j && anchors[i] == (anchor{i, i}) {
		i++
	}

	for j > i && anchors[j-1] == (anchor{anchors[j].a - 1, anchors[j].b - 1}) {
		j--
	}

	inList := func(at anchor) bool {
		return strings.TrimSpace(a.gap(at.a)) == "," || strings.TrimSpace(b.gap(at.b)) == ","
	}
	for i > 0 && inList(anchor{i, i}) {
		i--
	}

	for j < len(anchors)-1 && inList(anchors[j]) {
		j++
	}
	return slices.Concat(anchors[:i], anchors[j:])
}

// join returns a pattern of the aligned words whose form matches those of a and b. The differences
// set the kinds of its gaps.
func join(a, b *pattern, anchors []anchor, differences []difference) *pattern {
	var form strings.Builder
	p := &pattern{Words: make([]word, 0, len(anchors))}
	for x, y := range segments(a, b, anchors) {
		kind := max(x.kind(), y.kind())
		for _, d := range differences {
			if d.own == x {
				kind = max(kind, d.kind)
			}
		}
		form.WriteString(joinGaps(x.masked(kind), y.masked(kind)))
		start := form.Len()
		form.WriteString(a.word(x.to))
		p.Words = append(p.Words, word{Start: int32(start), End: int32(form.Len()), Gap: kind})
	}

	p.Form = form.String()
	p.index()
	return p
}

// joinGaps returns a form that matches the forms a and b.
func joinGaps(a, b string) string {
	switch {
	case matchForm(a, b, nil):
		return a
	case matchForm(b, a, nil):
		return b
	}

	x, y := tokens(a), tokens(b)
	if slices.EqualFunc(x, y, compatibleTokens) {
		for i := range x {
			if x[i] != y[i] {
				x[i] = mark
			}
		}

		return strings.Join(x, "")
	}

	n, prefix, suffix := min(len(x), len(y)), 0, 0
	for prefix < n && x[prefix] == y[prefix] {
		prefix++
	}

	for prefix+suffix < n && x[len(x)-1-suffix] == y[len(y)-1-suffix] {
		suffix++
	}

	return strings.TrimSuffix(strings.Join(x[:prefix], ""), mark) + mark + strings.TrimPrefix(strings.Join(x[len(x)-suffix:], ""), mark)
}

// compatibleTokens reports whether two tokens are equal or both contain a value.
func compatibleTokens(s, t string) bool {
	if s == t {
		return true
	}
	return countValues(s) > 0 && countValues(t) > 0
}

func tokens(form string) []string {
	var out []string
	for i := 0; i < len(form); {
		end, _ := tokenEnd(form, i)
		out, i = append(out, form[i:end]), end
	}
	return out
}

// matchForm reports whether text results from replacing each mark of form with some string. It passes
// the offsets of these strings to capture, unless that is nil.
func matchForm(form, text string, capture func(start, end int)) bool {
	literal, form, more := strings.Cut(form, mark)
	if !strings.HasPrefix(text, literal) {
		return false
	}

	i := len(literal)
	for more {
		var n int
		if literal, form, more = strings.Cut(form, mark); more {
			n = strings.Index(text[i:], literal)
		} else {
			n = strings.LastIndex(text[i:], literal)
		}
		if n < 0 {
			return false
		}
		if capture != nil {
			capture(i, i+n)
		}

		i += n + len(literal)
	}
	return i == len(text)
}
