package flame

import (
	"fmt"
	"math"
	"strings"
)

// Text renders the profile as lines of at most width characters, one per depth:
//
//	|shop GET /cart 100% ----------------
//	|cart Get 60% --------|render 24% --
//
// A box omits its service if that equals its parent's. A diff shows the change in each share. Boxes
// narrower than one character are omitted.
func (p Profile) Text(width int) []string {
	total, before := 0.0, 0.0
	for _, n := range p.Nodes {
		if n.Depth == 0 {
			total += n.Total
			before += n.BaselineTotal
		}
	}
	if total == 0 {
		return nil
	}

	column := func(at float64) int { return int(math.Round(at / total * float64(width))) }
	var rows [][]rune
	left := []float64{0} // next time offset at each depth
	p.stacks(func(n *Node, stack []int) {
		begin := left[n.Depth]
		left = append(left[:n.Depth], begin+n.Total, begin)
		from, to := column(begin), column(begin+n.Total)
		if from >= to {
			return
		}

		for len(rows) <= n.Depth {
			rows = append(rows, nil)
		}

		row := rows[n.Depth]
		for len(row) < from {
			row = append(row, ' ')
		}

		name := n.String()
		if n.Depth > 0 && p.Nodes[stack[n.Depth-1]].Service == n.Service {
			name = n.Operation
		}

		share := fmt.Sprintf("%.0f%%", 100*n.Total/total)
		if p.Compared {
			share = fmt.Sprintf("%+.0f%%", 100*(n.Total/total-n.BaselineTotal/max(before, 1)))
		}

		rows[n.Depth] = append(row, box(name+" "+share, to-from)...)
	})

	lines := make([]string, len(rows))
	for i, row := range rows {
		lines[i] = string(row)
	}
	return lines
}

// box pads or truncates a label to width.
func box(name string, width int) []rune {
	text := []rune("|" + strings.Map(printable, name) + " ")
	if len(text) > width {
		text = text[:width]
		if width > 2 {
			text[width-1] = '…'
		}
	}

	for len(text) < width {
		text = append(text, '-')
	}
	return text
}

// printable replaces control characters with spaces.
func printable(r rune) rune {
	if r < ' ' || r == 0x7f {
		return ' '
	}
	return r
}
