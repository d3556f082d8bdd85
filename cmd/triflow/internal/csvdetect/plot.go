package csvdetect

import (
	"fmt"
	"math"
	"os"

	"github.com/triflow/triflow/cmd/triflow/internal/plot"
)

const maxPlottedColumns = 8

type plotOutput struct {
	path, title   string
	columns       []plot.Panel
	contributions []float64 // per column, summed over anomalous rows
	score         plot.Panel
}

// NewPlot returns an Output that writes an SVG file. It shows the score and the columns that
// contributed most to anomalies.
func NewPlot(path, title string, columns []string) Output {
	p := &plotOutput{path: path, title: title, contributions: make([]float64, len(columns)), score: plot.Panel{Name: "anomaly score"}}
	for _, name := range columns {
		p.columns = append(p.columns, plot.Panel{Name: name})
	}
	if len(columns) > maxPlottedColumns {
		p.title += fmt.Sprintf(" (top %d of %d columns by contribution)", maxPlottedColumns, len(columns))
	}
	return p
}

func (p *plotOutput) Add(r Row) error {
	if r.Skipped {
		return nil
	}
	point := plot.Point{Time: r.Time, Value: r.Score, Lower: math.NaN(), Upper: math.NaN(), Anomalous: r.Open}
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
	var panels []plot.Panel
	for _, i := range largest(p.contributions, maxPlottedColumns) {
		panels = append(panels, p.columns[i])
	}
	return os.WriteFile(p.path, plot.SVG(p.title, append(panels, p.score)), 0o644)
}
