package drain

import "slices"

// tree is the fixed-depth parse tree, stored as a map from the path of each leaf to its templates.
type tree map[leaf][]*Template

// leaf is a path in the tree: the number of constant words, then the hash of the first one.
type leaf struct {
	length int32
	first  uint32
}

// variableLength is the leaf length of templates with a wildcard that matches words.
const variableLength = -1

func leafOf(p *pattern) leaf {
	l := leaf{length: int32(p.len()), first: p.Words[0].hash}
	for i := range p.Words {
		if p.Words[i].Gap != valueGap {
			l.length = variableLength
			break
		}
	}

	return l
}

func (tr tree) insert(t *Template) {
	l := leafOf(&t.Pattern)
	tr[l] = append(tr[l], t)
}

func (tr tree) remove(t *Template) {
	l := leafOf(&t.Pattern)
	if tr[l] = without(tr[l], t); len(tr[l]) == 0 {
		delete(tr, l)
	}
}

// search returns the matching template with the most constant words and its alignment, or nil.
func (tr tree) search(line *pattern) (best *Template, anchors []anchor) {
	visit := func(l leaf) {
		for _, t := range tr[l] {
			if best != nil && !isBetterMatch(t, best) {
				continue
			}

			if a := t.Pattern.match(line); a != nil {
				best, anchors = t, a
			}
		}
	}

	if visit(leafOf(line)); best == nil {
		// A template can begin with a wildcard, so any word can be its first.
		for _, w := range line.Words {
			visit(leaf{length: variableLength, first: w.hash})
		}
	}

	return best, anchors
}

// isBetterMatch reports whether t has more constant words than other, or as many and a lower ID.
func isBetterMatch(t, other *Template) bool {
	if t.Pattern.len() != other.Pattern.len() {
		return t.Pattern.len() > other.Pattern.len()
	}
	return compareIDs(t, other) < 0
}

func without(templates []*Template, t *Template) []*Template {
	i := slices.Index(templates, t)
	return slices.Delete(templates, i, i+1)
}
