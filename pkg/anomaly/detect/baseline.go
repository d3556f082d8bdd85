package detect

import (
	"math"
	"slices"
)

// baseline holds the recent normal points: sorted values for the median and MAD, event counts and
// an EWMA.
type baseline struct {
	window int
	fifo   []sample
	sorted []float64
	events float64 // sum over fifo
	trials float64
	ewma   ewma
}

// sample is a baseline point: its transformed value and its counts.
type sample struct {
	y      float64
	events float64
	trials float64 // observations for a ratio, seconds for a rate; 0 if unknown
}

func (b *baseline) size() int { return len(b.fifo) }

// add inserts s, evicting the oldest sample if the window is full.
func (b *baseline) add(s sample, alpha float64) {
	if len(b.fifo) == b.window {
		old := b.fifo[0]
		b.fifo = append(b.fifo[:0], b.fifo[1:]...)
		at, _ := slices.BinarySearch(b.sorted, old.y)
		b.sorted = slices.Delete(b.sorted, at, at+1)
		b.events -= old.events
		b.trials -= old.trials
	}
	b.fifo = append(b.fifo, s)
	at, _ := slices.BinarySearch(b.sorted, s.y)
	b.sorted = slices.Insert(b.sorted, at, s.y)
	b.events += s.events
	b.trials += s.trials
	b.ewma.add(b.clip(s.y), alpha)
}

// clip clamps y to five robust deviations from the median so that one outlier does not inflate the
// EWMA variance.
func (b *baseline) clip(y float64) float64 {
	if len(b.sorted) < 5 {
		return y
	}
	m, mad := b.median(), b.deviation()
	if mad == 0 {
		return y
	}
	return math.Max(m-5*mad, math.Min(m+5*mad, y))
}

// median returns the median, or NaN if empty.
func (b *baseline) median() float64 { return sortedMedian(b.sorted) }

// deviation returns 1.4826 · MAD. The distances form two sorted runs, so it merges rather than
// sorts them.
func (b *baseline) deviation() float64 {
	n := len(b.sorted)
	if n == 0 {
		return math.NaN()
	}
	m := b.median()
	right, _ := slices.BinarySearch(b.sorted, m)
	left := right - 1
	var last, previous float64
	for range n/2 + 1 {
		previous = last
		if right == n || left >= 0 && m-b.sorted[left] <= b.sorted[right]-m {
			last = m - b.sorted[left]
			left--
		} else {
			last = b.sorted[right] - m
			right++
		}
	}
	if n%2 == 0 {
		last = (last + previous) / 2
	}
	return 1.4826 * last
}

func sortedMedian(sorted []float64) float64 {
	n := len(sorted)
	if n == 0 {
		return math.NaN()
	}
	if n%2 == 1 {
		return sorted[n/2]
	}
	return (sorted[n/2-1] + sorted[n/2]) / 2
}

// ewma is an exponentially weighted mean and variance. The zero value is empty.
type ewma struct {
	points   int
	mean     float64
	variance float64
}

// add weights point k by max(alpha, 1/k), so early results equal the plain mean and variance.
func (e *ewma) add(y, alpha float64) {
	e.points++
	w := math.Max(alpha, 1/float64(e.points))
	d := y - e.mean
	e.mean += w * d
	e.variance = (1 - w) * (e.variance + w*d*d)
}

// deviation returns the standard deviation with Bessel's correction.
func (e *ewma) deviation(alpha float64) float64 {
	n := math.Min(float64(e.points), 2/alpha-1) // effective sample size
	if n <= 1 {
		return 0
	}
	return math.Sqrt(e.variance * n / (n - 1))
}
