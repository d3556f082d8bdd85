package tree

import "slices"

const (
	white   = iota // unvisited
	gray           // on the current path
	black          // reaches a top-level span
	severed        // made top-level to break a cycle
)

// breakCycles cuts each parent cycle at its first member in Order.
func (b *Builder) breakCycles() {
	t := &b.tree
	b.color = append(b.color[:0], make([]uint8, len(t.Spans))...)
	for _, from := range t.Order {
		at := from
		for at != None && b.color[at] == white {
			b.color[at] = gray
			at = t.Parent[at]
		}
		if at != None && b.color[at] == gray {
			b.breakCycle(at)
		}

		for i := from; i != None && b.color[i] == gray; i = t.Parent[i] {
			b.color[i] = black
		}
	}
	slices.SortFunc(t.Cycles, func(x, y []int32) int { return b.compare(x[0], y[0]) })
}

// breakCycle cuts the cycle that contains at and records its members.
func (b *Builder) breakCycle(at int32) {
	t := &b.tree
	first := at
	for i := t.Parent[at]; i != at; i = t.Parent[i] {
		if b.compare(i, first) < 0 {
			first = i
		}
	}

	from := len(t.member)
	for i := t.Parent[first]; ; i = t.Parent[i] {
		t.member = append(t.member, i)
		b.color[i] = black
		if i == first {
			break
		}
	}

	cycle := t.member[from:len(t.member):len(t.member)]
	slices.Reverse(cycle)

	t.Parent[first], b.color[first] = None, severed
	t.Cycles = append(t.Cycles, cycle)
	for _, i := range cycle {
		t.Findings = append(t.Findings, Finding{Kind: Cycle, Span: i, Other: first, Size: len(cycle)})
	}
}
