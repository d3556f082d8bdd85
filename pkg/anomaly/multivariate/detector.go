// Package multivariate detects anomalies in a stream of rows of related metrics.
//
// A baseline of means and covariances standardizes each row, imputes missing values and attributes
// deviations to metrics. The selected Method reduces the row to a distance, and an anomaly is open
// while the distance stays above a threshold. The default method also opens one for a single broken
// correlation. Results are deterministic, use only earlier rows and do not depend on the units of
// the metrics.
package multivariate

import "math"

const (
	// WarmUp is the number of values of a metric that are required before it is evaluated.
	WarmUp = 60

	scoreSmoothing = 0.1
	// outlierDistance is the distance to which outliers are shrunk before they are learned.
	outlierDistance = 3
	minShiftRows    = 5
)

// Options configures a Detector. The zero value selects the defaults.
type Options struct {
	Method Method
}

// Result is the evaluation of one row.
type Result struct {
	// Score is the smoothed deviation of all metrics: 0 during warm-up and about 1 for normal rows.
	Score float64
	// Distance is the deviation of this row. For a broken correlation, it is at least the threshold
	// of an anomaly, however many other metrics are normal.
	Distance float64
	// Open reports whether an anomaly is open, and Opened whether this row opened it.
	Open, Opened bool
	// Joint reports whether, for several rows, at least two metrics have been far from their means
	// or one has deviated from those correlated with it.
	Joint bool
	// Contributions holds each metric's share of the deviation. They sum to 1 or are all 0. The
	// slice is valid until the next call to Observe.
	Contributions []float64
}

// Detector scores each row against earlier rows. Its size and the time per row are quadratic in
// the number of metrics. It is not safe for concurrent use.
type Detector struct {
	baseline  baseline
	sampled   *sampledModel // nil for Mahalanobis
	alarm     alarm
	score     float64 // moving average of the squared distance
	shiftRows int32   // consecutive rows with several shifted metrics
	shares    []float64
}

// New returns a Detector for rows of the given number of metrics.
func New(metrics int, opts Options) *Detector {
	d := &Detector{}
	if opts.Method != "" && opts.Method != Mahalanobis {
		d.sampled = newSampledModel(opts.Method)
	}
	d.Grow(metrics)
	return d
}

// Grow increases the number of metrics to n, if it is lower. Existing metrics keep their baseline.
func (d *Detector) Grow(n int) {
	if n > len(d.shares) {
		d.shares = make([]float64, n)
		d.baseline.grow(n)
	}
}

// Reset discards the history of metric i, so that another metric can use its column.
func (d *Detector) Reset(i int) {
	d.baseline.reset(i)
	if d.sampled != nil {
		d.sampled.reset(i)
	}
}

// Observe evaluates the next row, which must have one value per metric. NaN and magnitudes above
// 1e150 are missing values. Observe does not retain row.
func (d *Detector) Observe(row []float64) Result {
	b, wasOpen := &d.baseline, d.alarm.open
	if d.sampled != nil {
		d.sampled.trainIfDue(b)
	}

	out := Result{Contributions: d.shares}
	var distance, broken float64
	if b.standardize(row) > 0 {
		distance, broken = b.distance(row), b.testRelations()
		if d.sampled == nil {
			out.Distance = distance
			d.alarm.observe(distance, broken)
		} else {
			out.Distance = d.sampled.distance(b)
			d.alarm.observe(out.Distance, 0)
		}

		d.score += scoreSmoothing * (square(out.Distance) - d.score)
		out.Distance = max(out.Distance, broken*minThreshold)
	}

	d.shiftRows = min(d.shiftRows+1, minShiftRows)
	if b.attribute(d.shares) < 2 {
		d.shiftRows = 0
	}

	out.Score, out.Joint = math.Sqrt(d.score), broken > 1 || d.shiftRows == minShiftRows
	out.Open, out.Opened = d.alarm.open, d.alarm.open && !wasOpen
	// A stale forest or SVM can recover only if it learns the rows that the baseline finds normal.
	stale := d.sampled != nil && distance < minThreshold && broken < closeEvidence
	if !out.Open || distance == 0 || stale {
		b.learn(row, outlierDistance/max(distance, outlierDistance))
		if d.sampled != nil {
			d.sampled.add(row)
		}
	}
	b.updateRecent(row)
	return out
}

// Expected returns the usual value of metric i given the other values of the last row. It is
// meaningful if that row is part of an anomaly and the metric has a positive contribution.
func (d *Detector) Expected(i int) float64 { return d.baseline.expected(i) }
