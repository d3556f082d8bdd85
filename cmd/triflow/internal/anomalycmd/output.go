package anomalycmd

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// rowOutput formats evaluated rows. Flush must be called once, after the last row.
type rowOutput interface {
	Add(scoredRow) error
	Flush() error
}

type csvOutput struct{ w *csv.Writer }

// newCSVOutput returns a rowOutput that writes "timestamp,score,anomaly,alert" for every row.
func newCSVOutput(out io.Writer) rowOutput {
	w := csv.NewWriter(out)
	_ = w.Write([]string{"timestamp", "score", "anomaly", "alert"}) // Flush reports any error
	return csvOutput{w}
}

func (o csvOutput) Add(r scoredRow) error {
	record := []string{r.Timestamp, strconv.FormatFloat(r.Score, 'g', 8, 64), "0", "0"}
	if r.Open {
		record[2] = "1"
	}
	if r.Alert {
		record[3] = "1"
	}
	return o.w.Write(record)
}

func (o csvOutput) Flush() error {
	o.w.Flush()
	return o.w.Error()
}

type listing struct {
	w               *tabwriter.Writer
	columns         []string
	rows, anomalies int

	open   bool
	start  time.Time
	peak   float64
	detail string // describes the row with the peak score
}

// newListingOutput returns a rowOutput that writes a table with one line per anomaly.
func newListingOutput(out io.Writer, columns []string) rowOutput {
	return &listing{w: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), columns: columns}
}

func (l *listing) Add(r scoredRow) error {
	l.rows++
	if l.open && (!r.Open || r.Alert) {
		l.print(r.Time.Sub(l.start).String())
	}

	l.open = r.Open
	if r.Alert {
		l.start = r.Time
	}

	isNewPeak := r.Open && r.Score > l.peak
	if r.Alert || isNewPeak {
		l.peak = r.Score
		l.detail = l.describe(r)
	}
	return nil
}

func (l *listing) describe(r scoredRow) string {
	if len(l.columns) == 1 {
		digits := 6
		if math.Abs(r.Values[0]-r.Expected) < 1e-4*math.Abs(r.Expected) {
			digits = 15
		}
		return fmt.Sprintf("%s: %.*g, expected %.*g", strings.ReplaceAll(r.Pattern.String(), "_", " "), digits, r.Values[0], digits, r.Expected)
	}
	var parts []string
	for _, i := range largest(r.Contributions, 3) {
		if share := r.Contributions[i]; share >= 0.01 {
			parts = append(parts, fmt.Sprintf("%s %.0f%%", l.columns[i], 100*share))
		}
	}
	return strings.Join(parts, ", ")
}

func (l *listing) print(duration string) {
	if l.anomalies++; l.anomalies == 1 {
		fmt.Fprintln(l.w, "START\tDURATION\tSCORE\tAT PEAK")
	}
	fmt.Fprintf(l.w, "%s\t%s\t%.1f\t%s\n", l.start.Format(time.RFC3339), duration, l.peak, l.detail)
}

func (l *listing) Flush() error {
	if l.open {
		l.print("ongoing")
	}
	fmt.Fprintf(l.w, "Rows: %d. Anomalies: %d.\n", l.rows, l.anomalies)
	return l.w.Flush()
}

// largest returns the indexes of up to n values, largest value first.
func largest(values []float64, n int) []int {
	order := make([]int, len(values))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(values[b], values[a]) })
	return order[:min(n, len(order))]
}
