package anomalycmd

import (
	"math"
	"time"
)

// maxBuckets is even, and about twice the width of a panel in pixels.
const maxBuckets = 2048

// plotPoint is a value and its expected range. NaN marks a missing number.
type plotPoint struct {
	Time                time.Time
	Value, Lower, Upper float64
	Anomalous           bool
}

// extent is a closed range of numbers. The zero value is empty.
type extent struct {
	low, high float64
	valid     bool
}

func newExtent(low, high float64) extent {
	return extent{low, high, high >= low && !math.IsInf(high-low, 0)}
}

func (e extent) union(o extent) extent {
	if !e.valid {
		return o
	}
	if !o.valid {
		return e
	}
	return extent{min(e.low, o.low), max(e.high, o.high), true}
}

// fraction returns the relative position of v, clamped to [0, 1].
func (e extent) fraction(v float64) float64 {
	if e.high == e.low {
		return 0.5
	}
	return min(max((v/2-e.low/2)/(e.high/2-e.low/2), 0), 1) // halved to avoid overflow
}

// bucket summarizes consecutive points.
type bucket struct {
	seconds, value, band extent
	anomalous            bool
	points               int
}

func (b bucket) merge(o bucket) bucket {
	return bucket{b.seconds.union(o.seconds), b.value.union(o.value), b.band.union(o.band), b.anomalous || o.anomalous, b.points + o.points}
}

// plotPanel is the chart of one series. Downsampling preserves minima, maxima and anomalies.
type plotPanel struct {
	Name string

	buckets  []bucket
	halvings int
}

// Add appends a point, which must be later than the previous one.
func (p *plotPanel) Add(point plotPoint) {
	at := float64(point.Time.UnixMicro()) / 1e6
	b := bucket{newExtent(at, at), newExtent(point.Value, point.Value), newExtent(point.Lower, point.Upper), point.Anomalous, 1}
	n := len(p.buckets)
	if n > 0 && p.buckets[n-1].points < 1<<p.halvings {
		p.buckets[n-1] = p.buckets[n-1].merge(b)
		return
	}
	if n == maxBuckets {
		for i := range n / 2 {
			p.buckets[i] = p.buckets[2*i].merge(p.buckets[2*i+1])
		}

		p.buckets = p.buckets[:n/2]
		p.halvings++
	}

	p.buckets = append(p.buckets, b)
}

// total returns the summary of all points.
func (p *plotPanel) total() (total bucket) {
	for _, b := range p.buckets {
		total = total.merge(b)
	}
	return total
}

// runs returns the maximal runs of consecutive buckets that match.
func (p *plotPanel) runs(match func(bucket) bool) (runs [][]bucket) {
	for i := 0; i < len(p.buckets); i++ {
		start := i
		for i < len(p.buckets) && match(p.buckets[i]) {
			i++
		}
		if i > start {
			runs = append(runs, p.buckets[start:i])
		}
	}
	return runs
}
