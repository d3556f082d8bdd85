package drain

import "slices"

const (
	// minSimilarity is the fraction of the words of the shorter pattern that two patterns must share.
	minSimilarity = 0.25
	// maxNeighbors limits the templates that a new pattern is aligned with.
	maxNeighbors = 24
)

// candidate is a template that is similar to a new pattern.
type candidate struct {
	*Template
	common int // estimated number of shared words
}

// neighbor is a candidate whose differences from the pattern could all be parameters.
type neighbor struct {
	*Template
	anchors     []anchor
	differences []difference
}

// findMerge returns a template that differs from p only in parameters and the pattern that matches
// both, or nil. A difference is a parameter if the neighbors of p have enough variants in its place.
func findMerge(p *pattern, templates []*Template) (*Template, *pattern) {
	var neighbors []neighbor
	for _, c := range nearest(p, templates) {
		n := neighbor{Template: c.Template}
		if anchors := p.match(&n.Pattern); anchors != nil {
			return n.Template, join(p, &n.Pattern, anchors, nil)
		}

		n.anchors = align(p, &n.Pattern)
		if n.differences = compare(p, &n.Pattern, n.anchors); n.differences == nil {
			// Words in free text and lists can be equal by chance.
			if ends := commonEnds(p, &n.Pattern, n.anchors); len(ends) < len(n.anchors) {
				n.anchors, n.differences = ends, compare(p, &n.Pattern, ends)
			}
		}

		if n.differences != nil {
			neighbors = append(neighbors, n)
		}
	}

	for _, n := range neighbors {
		if !n.isConfirmedBy(neighbors) {
			continue
		}

		if joined := join(p, &n.Pattern, n.anchors, n.differences); joined.match(p) != nil && joined.match(&n.Pattern) != nil {
			return n.Template, joined
		}
	}

	return nil, nil
}

// isConfirmedBy reports whether the neighbors have enough variants for every difference of n.
func (n *neighbor) isConfirmedBy(neighbors []neighbor) bool {
	for _, d := range n.differences {
		if countVariants(d, neighbors) < d.variants {
			return false
		}
	}
	return true
}

// nearest returns the templates most similar to p, in an order independent of that of the argument.
func nearest(p *pattern, templates []*Template) []candidate {
	var found []candidate
	size := p.signature.size()
	for _, t := range templates {
		n := candidate{Template: t, common: p.signature.common(&t.Pattern.signature)}
		if n.common == 0 || float64(n.common) < minSimilarity*float64(min(size, t.Pattern.signature.size())) {
			continue
		}

		if len(found) == maxNeighbors && n.common < found[maxNeighbors-1].common {
			continue
		}

		i, _ := slices.BinarySearchFunc(found, n, compareCandidates)
		found = slices.Insert(found, i, n)[:min(len(found)+1, maxNeighbors)]
	}

	return found
}

// compareCandidates orders candidates by descending similarity, then by length, then by ID.
func compareCandidates(a, b candidate) int {
	if a.common != b.common {
		return b.common - a.common
	}
	if a.Pattern.len() != b.Pattern.len() {
		return a.Pattern.len() - b.Pattern.len()
	}
	return compareIDs(a.Template, b.Template)
}

// countVariants returns the number of distinct texts in the place of d, including the pattern's own.
func countVariants(d difference, neighbors []neighbor) int {
	seen := make([]string, 0, maxNeighbors)
	for _, n := range neighbors {
		if variant, ok := n.findVariant(d); ok && !slices.Contains(seen, variant) {
			seen = append(seen, variant)
		}
	}

	return len(seen) + 1
}

// findVariant returns the text of the first difference of n that lies in the place of d.
func (n *neighbor) findVariant(d difference) (string, bool) {
	for _, e := range n.differences {
		isInside := e.own.from >= d.own.from && e.own.to <= d.own.to
		fitsKind := d.kind == textGap || e.kind != textGap
		if isInside && fitsKind {
			return e.other.inner(), true
		}
	}
	return "", false
}
