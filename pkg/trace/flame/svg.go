package flame

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"hash/fnv"
	"io"
	"strings"
	"time"
)

// Dimensions in pixels.
const (
	svgWidth     = 1200.0
	svgRow       = 18
	svgCharWidth = 6.6 // approximate
	svgMinWidth  = 0.2 // narrower boxes are omitted
)

// SVG renders the profile as an icicle graph colored by service. In a diff, red marks slower
// frames and blue faster ones.
func (p Profile) SVG(w io.Writer) error {
	total, rows := 0.0, 0
	for _, n := range p.Nodes {
		if n.Depth == 0 {
			total += n.Total
		}
	}

	for _, n := range p.Nodes {
		if n.Total*svgWidth >= svgMinWidth*total {
			rows = max(rows, n.Depth+1)
		}
	}

	out := bufio.NewWriter(w)
	fmt.Fprintf(out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.0f %d" font-family="monospace" font-size="11">`+"\n",
		svgWidth, max(rows, 1)*svgRow)

	left := []float64{0} // next time offset at each depth
	for i := range p.Nodes {
		n := &p.Nodes[i]
		from := left[n.Depth]
		left = append(left[:n.Depth], from+n.Total, from)
		if n.Total > 0 && n.Total*svgWidth >= svgMinWidth*total {
			p.box(out, n, from/total*svgWidth, total)
		}
	}
	fmt.Fprintln(out, "</svg>")
	return out.Flush()
}

func (p Profile) box(out *bufio.Writer, n *Node, x, total float64) {
	width, y := n.Total/total*svgWidth, n.Depth*svgRow
	title := fmt.Sprintf("%s: %s, %.1f%%; %s", n.Frame, roundDuration(n.Total), 100*n.Total/total, describeSelf(n.Self, n.Transit))
	if p.Compared {
		title += fmt.Sprintf("; baseline %s, %s", roundDuration(n.BaselineTotal), describeSelf(n.BaselineSelf, n.BaselineTransit))
	}
	fmt.Fprintf(out, `<g><title>%s</title><rect x="%.2f" y="%d" width="%.2f" height="%d" fill="%s" stroke="#fff" stroke-width=".5"/>`,
		escape(title), x, y, width, svgRow, p.color(n))
	name := []rune(n.String())
	if maxChars := int((width - 6) / svgCharWidth); maxChars >= 3 {
		if len(name) > maxChars {
			name = append(name[:maxChars-1], '…')
		}
		fmt.Fprintf(out, `<text x="%.2f" y="%d">%s</text>`, x+3, y+13, escape(string(name)))
	}
	fmt.Fprintln(out, "</g>")
}

func (p Profile) color(n *Node) string {
	if !p.Compared {
		h := fnv.New32a()
		_, _ = io.WriteString(h, n.Service)
		return fmt.Sprintf("hsl(%d 65%% 75%%)", h.Sum32()%360)
	}

	growth := (n.Total - n.BaselineTotal) / max(n.Total, n.BaselineTotal)
	if growth < 0 {
		return fmt.Sprintf("hsl(215 80%% %.0f%%)", 95+35*growth)
	}
	return fmt.Sprintf("hsl(5 80%% %.0f%%)", 95-35*growth)
}

func roundDuration(ns float64) time.Duration {
	d := time.Duration(ns)
	for unit := time.Second; unit > time.Nanosecond; unit /= 1000 {
		if d >= unit {
			return d.Round(unit / 100)
		}
	}
	return d
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // strings.Builder never fails
	return b.String()
}

// describeSelf formats the time attributed to a frame, of which transit is a part.
func describeSelf(self, transit float64) string {
	text := fmt.Sprintf("self %s", roundDuration(self-transit))
	if transit > 0 {
		text += fmt.Sprintf(", network or queueing %s", roundDuration(transit))
	}
	return text
}
