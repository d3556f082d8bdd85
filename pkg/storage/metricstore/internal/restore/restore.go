// Package restore combines the Prometheus series of one OTLP stream into values per export interval.
package restore

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser/posrange"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// MaxInterval is the exclusive limit, in milliseconds, on the time between two points whose
// difference is used. It tolerates one missing point at an interval of five minutes.
const MaxInterval = 11 * 60_000

// Part identifies a series within its stream by its name suffix and its bucket bound or quantile.
type Part struct {
	Suffix string
	Bound  float64
}

// Stream holds the stored points of a stream, sorted by time.
type Stream struct {
	Type  model.MetricType
	Delta bool
	Parts map[Part][]pointdb.Point
}

// Columns holds finite values at strictly increasing times in Unix milliseconds.
type Columns struct {
	Times []int64
	// Values holds gauge values, increases per second if Rate is set, or the means of a distribution.
	Values []float64
	Rate   bool
	// These are set for distributions, whose intervals without observations are omitted. A quantile
	// that the stream does not provide equals the mean.
	Counts, P50, P90 []float64
}

// IsGauge reports whether values are independent of earlier points.
func (s Stream) IsGauge() bool { return s.Type == model.MetricTypeGauge && !s.Delta }

// Columns converts the points after the given time. It overwrites s.Parts.
func (s Stream) Columns(after int64) (c Columns) {
	for part, points := range s.Parts {
		s.Parts[part] = s.usable(points)
	}
	if counts := s.Parts[Part{Suffix: "_count"}]; len(counts) > 0 {
		return s.classicColumns(counts, after)
	}
	points := s.Parts[Part{}]
	if s.IsGauge() {
		c.Times, c.Values = make([]int64, 0, len(points)), make([]float64, 0, len(points))
		for _, p := range points[search(points, after+1):] {
			c.add(p.Time, p.F)
		}
		return c
	}
	for _, in := range s.intervals(points, after) {
		if v := in.increase(points); v.H != nil {
			p50, _ := promql.HistogramQuantile(0.5, v.H, "", posrange.PositionRange{})
			p90, _ := promql.HistogramQuantile(0.9, v.H, "", posrange.PositionRange{})
			c.addDistribution(in.end, v.H.Count, v.H.Sum, p50, p90)
		} else {
			c.Rate = true
			c.add(in.end, v.F*1000/float64(in.end-in.start))
		}
	}
	return c
}

// usable removes staleness markers and other values that are not finite, and leaves one point per
// millisecond.
func (s Stream) usable(points []pointdb.Point) []pointdb.Point {
	kept := points[:0]
	for _, p := range points {
		switch last := len(kept) - 1; {
		case !translate.Finite(p.F) || p.H != nil && !translate.Finite(p.H.Sum):
		case last < 0 || kept[last].Time < p.Time:
			kept = append(kept, p)
		case s.Delta:
			kept[last].Add(p.Value)
		}
	}
	return kept
}

// interval is the time that one point covers.
type interval struct {
	start, end int64
	delta      bool
}

// intervals omits those that contain a counter reset, whose increase is unknown. If the time of a
// reset is known, the store has a zero sample there.
func (s Stream) intervals(points []pointdb.Point, after int64) (all []interval) {
	for i := search(points, after+1); i < len(points); i++ {
		switch p := points[i]; {
		case s.Delta && p.Start < p.Time:
			all = append(all, interval{p.Start, p.Time, true})
		case i == 0 || p.Time-points[i-1].Time >= MaxInterval:
		case s.Delta || p.Count() >= points[i-1].Count():
			all = append(all, interval{points[i-1].Time, p.Time, s.Delta})
		}
	}
	return all
}

// increase returns the increase of a series during the interval, or NaN if a point is missing.
func (in interval) increase(points []pointdb.Point) pointdb.Value {
	v := valueAt(points, in.end)
	if in.delta {
		return v
	}
	previous := valueAt(points, in.start)
	if v.F -= previous.F; v.H != nil && previous.H != nil {
		v.H = v.H.Copy()
		_, _, _, _ = v.H.Sub(previous.H) // fails only for custom buckets
	}
	return v
}

func search(points []pointdb.Point, at int64) int {
	i, _ := slices.BinarySearchFunc(points, at, func(p pointdb.Point, at int64) int { return cmp.Compare(p.Time, at) })
	return i
}

func valueAt(points []pointdb.Point, at int64) pointdb.Value {
	if i := search(points, at); i < len(points) && points[i].Time == at {
		return points[i].Value
	}
	return pointdb.Value{F: math.NaN()}
}

// classicColumns converts a summary or a histogram with explicit buckets.
func (s Stream) classicColumns(counts []pointdb.Point, after int64) (c Columns) {
	parts := slices.SortedFunc(maps.Keys(s.Parts), func(a, b Part) int { return cmp.Compare(a.Bound, b.Bound) })
	parts = slices.DeleteFunc(parts, func(p Part) bool { return p.Suffix != "_bucket" })
	var buckets promql.Buckets
	for _, in := range s.intervals(counts, after) {
		count := in.increase(counts).F
		if count == 0 {
			continue
		}
		buckets = buckets[:0]
		for _, part := range parts {
			if n := in.increase(s.Parts[part]).F; !math.IsNaN(n) {
				buckets = append(buckets, promql.Bucket{UpperBound: part.Bound, Count: n})
			}
		}
		sum := in.increase(s.Parts[Part{Suffix: "_sum"}]).F
		c.addDistribution(in.end, count, sum, s.quantile(0.5, buckets, in.end), s.quantile(0.9, buckets, in.end))
	}
	return c
}

// quantile returns NaN if the quantile is unknown.
func (s Stream) quantile(q float64, buckets promql.Buckets, at int64) float64 {
	if len(buckets) == 0 {
		return valueAt(s.Parts[Part{Bound: q}], at).F
	}
	value, _, _, _, _, _ := promql.BucketQuantile(q, buckets)
	return value
}

func (c *Columns) add(at int64, value float64) {
	if translate.Finite(value) {
		c.Times, c.Values = append(c.Times, at), append(c.Values, value)
	}
}

// addDistribution uses the median in place of the mean if the sum is unknown.
func (c *Columns) addDistribution(at int64, count, sum, p50, p90 float64) {
	if mean := finiteOr(sum/count, p50); count > 0 && translate.Finite(mean) {
		c.add(at, mean)
		c.Counts, c.P50, c.P90 = append(c.Counts, count), append(c.P50, finiteOr(p50, mean)), append(c.P90, finiteOr(p90, mean))
	}
}

func finiteOr(value, fallback float64) float64 {
	if translate.Finite(value) {
		return value
	}
	return fallback
}
