package anomalycmd

import (
	"fmt"
	"math"
	"os"
)

const maxPlottedColumns = 8

type plotOutput struct {
	path, title   string
	columns       []plotPanel
	contributions []float64 // per column, summed over anomalous rows
	score         plotPanel
}

// newPlotOutput returns a rowOutput that writes an SVG file. It shows the score and the columns that
// contributed most to anomalies.
func newPlotOutput(path, title string, columns []string) rowOutput {
	p := &plotOutput{path: path, title: title, contributions: make([]float64, len(columns)), score: plotPanel{Name: "anomaly score"}}
	for _, name := range columns {
		p.columns = append(p.columns, plotPanel{Name: name})
	}
	if len(columns) > maxPlottedColumns {
		p.title += fmt.Sprintf(" (top %d of %d columns by contribution)", maxPlottedColumns, len(columns))
	}
	return p
}

func (p *plotOutput) Add(r scoredRow) error {
	if r.Skipped {
		return nil
	}

	point := plotPoint{Time: r.Time, Value: r.Score, Lower: math.NaN(), Upper: math.NaN(), Anomalous: r.Open}
	p.score.Add(point)
	if r.HasBand {
		point.Lower, point.Upper = r.Lower, r.Upper
	}

	for i, v := range r.Values {
		point.Value = v
		p.columns[i].Add(point)
	}
	if r.Open {
		for i, share := range r.Contributions {
			p.contributions[i] += share
		}
	}
	return nil
}

func (p *plotOutput) Flush() error {
	var panels []plotPanel
	for _, i := range largest(p.contributions, maxPlottedColumns) {
		panels = append(panels, p.columns[i])
	}
	return os.WriteFile(p.path, svgPlot(p.title, append(panels, p.score)), 0o644)
}
