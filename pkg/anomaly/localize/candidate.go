package localize

import (
	"math"
	"slices"
)

const (
	maxDepth = 4
	// maxMemberships bounds leaves times attribute subsets, and therefore time and memory.
	maxMemberships = 4_000_000
)

// candidate is an attribute combination. Its values are those of any of its leaves.
type candidate struct {
	attributes []int
	leaves     []int32 // sorted
	penalty    float64 // -2 log of the prior odds
}

// root returns the empty combination, which contains all leaves.
func root(leaves []observation) *candidate {
	c := &candidate{}
	for i := range leaves {
		c.leaves = append(c.leaves, int32(i))
	}
	return c
}

// enumerate returns the combinations that occur in leaves, shortest first.
func enumerate(leaves []observation, attributes int) (all []*candidate) {
	level, subsets := []*candidate{root(leaves)}, 1
	for depth := 1; depth <= maxDepth; depth++ {
		if subsets = subsets * (attributes - depth + 1) / depth; depth > 1 && subsets*len(leaves) > maxMemberships {
			break
		}
		var next []*candidate
		for _, parent := range level {
			for a := attributes - 1; a >= 0 && !slices.Contains(parent.attributes, a); a-- {
				next = append(next, parent.split(leaves, a)...)
			}
		}

		all, level = append(all, next...), next
		for _, c := range next {
			c.penalty = 2*math.Log(float64(len(all))) + causePenalty + attributePenalty*float64(depth)
		}
	}
	return all
}

// split partitions c by an attribute. It returns nil if the attribute is constant within c.
func (c *candidate) split(leaves []observation, attribute int) (children []*candidate) {
	attributes := append(slices.Clip(c.attributes), attribute)
	byValue := map[string]*candidate{}
	for _, i := range c.leaves {
		value := leaves[i].Values[attribute]
		child := byValue[value]
		if child == nil {
			child = &candidate{attributes: attributes}
			byValue[value], children = child, append(children, child)
		}

		child.leaves = append(child.leaves, i)
	}
	if len(children) == 1 {
		return nil
	}
	return children
}

// overlap returns the number of leaves of o that are also in c.
func (c *candidate) overlap(o *candidate) (n int) {
	for _, i := range o.leaves {
		if _, found := slices.BinarySearch(c.leaves, i); found {
			n++
		}
	}
	return n
}
