// Package multivariate detects anomalies in a stream of rows of related metrics.
package multivariate

import "math"

// Options configures a Detector. The zero value selects the defaults.
type Options struct{}

// Result is the evaluation of one row. Its slices have one element per metric and are valid until
// the next call to Observe.
type Result struct {
	// Score is 0 during warm-up and grows with the deviation.
	Score float64
	// Open reports whether an anomaly is open, and Opened whether this row opened it.
	Open, Opened bool
	// Contributions holds each metric's share of the deviation. They sum to 1 or are all 0.
	Contributions []float64
}

// Detector scores each row against earlier rows. It is not safe for concurrent use.
type Detector struct {
	count, mean, squares, shares []float64
	open                         bool
}

// New returns a Detector for rows of the given number of metrics.
func New(metrics int, _ Options) *Detector {
	vector := func() []float64 { return make([]float64, metrics) }
	return &Detector{count: vector(), mean: vector(), squares: vector(), shares: vector()}
}

// Observe evaluates the next row, in which NaN is a missing value. It does not retain row.
func (d *Detector) Observe(row []float64) Result {
	var sum float64
	clear(d.shares)
	for i, x := range row {
		if math.IsNaN(x) || math.IsInf(x, 0) {
			continue
		}
		delta := x - d.mean[i]
		if d.count[i] >= 30 && d.squares[i] > 0 {
			d.shares[i] = delta * delta * d.count[i] / d.squares[i]
			sum += d.shares[i]
		}
		d.count[i]++
		d.mean[i] += delta / d.count[i]
		d.squares[i] += delta * (x - d.mean[i])
	}
	for i := range d.shares {
		d.shares[i] /= max(sum, math.SmallestNonzeroFloat64)
	}
	score, wasOpen := math.Sqrt(sum/float64(len(row))), d.open
	d.open = score > 4
	return Result{Score: score, Open: d.open, Opened: d.open && !wasOpen, Contributions: d.shares}
}
