package anomalycmd

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"
)

// Dimensions in pixels.
const (
	margin     = 80
	panelWidth = 1040
	panelGap   = 56
)

const (
	valueColor   = "#1d4ed8"
	bandColor    = "#cfe0f7"
	anomalyColor = "#f87171"
)

// svgPlot returns a standalone document with the panels, of which there must be at least one.
func svgPlot(title string, panels []plotPanel) []byte {
	c := canvas{height: max(100, 440/len(panels))}
	fmt.Fprintf(&c, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="12">`,
		panelWidth+2*margin, margin+len(panels)*(c.height+panelGap))
	fmt.Fprintf(&c, `<rect width="100%%" height="100%%" fill="white"/><text x="%d" y="30" font-size="16">%s</text>`, margin, escape(title))

	legend := [][2]string{{"Anomaly", anomalyColor}, {"Observed", valueColor}}
	if panels[0].total().band.valid {
		legend = append(legend, [2]string{"Expected", bandColor})
	}

	for i, entry := range legend {
		x := panelWidth - 100*i
		fmt.Fprintf(&c, `<rect x="%d" y="50" width="12" height="12" fill="%s"/><text x="%d" y="60">%s</text>`, x, entry[1], x+18, entry[0])
	}

	for i, p := range panels {
		fmt.Fprintf(&c, "\n"+`<g transform="translate(%d %d)"><text y="-8" font-weight="bold">%s</text>`, margin, margin+i*(c.height+panelGap), escape(p.Name))
		c.panel(&p)
		c.WriteString("</g>")
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

func escape(s string) string { return html.EscapeString(strings.ToValidUTF8(s, "?")) }

// canvas holds the document and the scales of the current panel.
type canvas struct {
	bytes.Buffer
	height          int
	seconds, values extent
}

func (c *canvas) x(seconds float64) float64 { return panelWidth * c.seconds.fraction(seconds) }
func (c *canvas) y(v float64) float64       { return float64(c.height) * (1 - c.values.fraction(v)) }

func (c *canvas) panel(p *plotPanel) {
	total := p.total()
	if !total.value.valid {
		c.WriteString(`<text y="20">No data</text>`)
		return
	}
	// A wide band during warm-up is clipped so that it does not flatten the values.
	v, pad := total.value, total.value.high/8-total.value.low/8
	c.seconds, c.values = total.seconds, v.union(newExtent(max(total.band.low, v.low-pad), min(total.band.high, v.high+pad)))
	c.axes()
	c.envelope(p, bandColor, func(b bucket) extent { return b.band })

	for _, run := range p.runs(func(b bucket) bool { return b.anomalous }) {
		from, to := c.x(run[0].seconds.low), c.x(run[len(run)-1].seconds.high)
		fmt.Fprintf(c, `<rect class="anomaly" x="%.1f" width="%.1f" height="%d" fill="%s" opacity="0.5"/>`, from-1.5, to-from+3, c.height, anomalyColor)
	}
	c.envelope(p, valueColor, func(b bucket) extent { return b.value })
}

// envelope fills the area between the minima and maxima, which is a line if they are equal.
func (c *canvas) envelope(p *plotPanel, color string, of func(bucket) extent) {
	for _, run := range p.runs(func(b bucket) bool { return of(b).valid }) {
		fmt.Fprintf(c, `<path fill="%s" stroke="%[1]s" stroke-linejoin="round" stroke-linecap="round" d="M`, color)

		for _, b := range run {
			fmt.Fprintf(c, "%.1f,%.1f ", c.x(b.seconds.low), c.y(of(b).high))
		}

		for _, b := range slices.Backward(run) {
			fmt.Fprintf(c, "%.1f,%.1f ", c.x(b.seconds.low), c.y(of(b).low))
		}
		c.WriteString(`Z"/>`)
	}
}

func (c *canvas) axes() {
	fmt.Fprintf(c, `<rect width="%d" height="%d" fill="none" stroke="#d1d5db"/>`, panelWidth, c.height)

	for _, v := range ticks(c.values, roundStep(c.values.high/5-c.values.low/5)) {
		fmt.Fprintf(c, `<path d="M0,%.1f h%d" stroke="#e5e7eb"/><text x="-6" y="%.1[1]f" dy="4" text-anchor="end">%.6[3]g</text>`, c.y(v), panelWidth, v)
	}

	step, layout := timeStep((c.seconds.high - c.seconds.low) / 7)
	for _, at := range ticks(c.seconds, step) {
		fmt.Fprintf(c, `<path d="M%.1f,0 v%d" stroke="#e5e7eb"/><text x="%.1[1]f" y="%[2]d" dy="16" text-anchor="middle">%s</text>`,
			c.x(at), c.height, time.Unix(int64(at), 0).UTC().Format(layout))
	}
}

// ticks returns up to ten multiples of step within e.
func ticks(e extent, step float64) (values []float64) {
	if e.low == e.high {
		return []float64{e.low}
	}

	for i := range 10 {
		if v := (math.Ceil(e.low/step) + float64(i)) * step; v <= e.high {
			values = append(values, v)
		}
	}
	return values
}

// roundStep rounds up to 1, 2 or 5 times a power of ten.
func roundStep(step float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(step)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*unit >= step {
			return factor * unit
		}
	}
	return 10 * unit
}

// timeStep rounds seconds up to a tick interval, and returns the layout of its labels.
func timeStep(seconds float64) (step float64, layout string) {
	const hour, day = 3600, 86400
	for _, step := range []float64{1, 5, 15, 30, 60, 120, 300, 900, 1800, hour, 3 * hour, 6 * hour, 12 * hour} {
		if step >= seconds {
			return step, "Jan 2 15:04:05Z"
		}
	}
	return day * math.Ceil(seconds/day), time.DateOnly
}
