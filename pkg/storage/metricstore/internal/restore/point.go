package restore

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser/posrange"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// Point holds the values of all series of a stream at one time. Its value is a number, a native
// histogram, or the count of a classic distribution. Its contents must not be modified.
type Point struct {
	pointdb.Point
	Classic *Classic // set for summaries and histograms with explicit buckets
}

// Classic holds the other series of a summary or a histogram with explicit buckets.
type Classic struct {
	Sum    float64
	HasSum bool
	// Buckets holds cumulative counts by upper bound, or the values of a summary by quantile.
	Buckets   promql.Buckets
	IsSummary bool
}

// FromOTLP returns the point that the store writes for the values of p at a time in Unix
// milliseconds.
func FromOTLP(p *translate.Point, at int64, values []pointdb.Value) Point {
	out := Point{Point: pointdb.Point{Start: at, Time: at, Value: values[0]}}
	if p.Temporality == translate.Delta && p.Start != 0 && p.Start <= p.Time {
		out.Start = int64(p.Start / 1e6)
	}

	bounds, isSummary := p.Bounds()
	if len(values) == 1 {
		return out
	}

	out.Value = values[len(bounds)]
	out.Classic = &Classic{IsSummary: isSummary, Buckets: make(promql.Buckets, len(bounds))}
	for i, bound := range bounds {
		out.Classic.Buckets[i] = promql.Bucket{UpperBound: bound, Count: values[i].F}
	}
	if rest := values[len(bounds)+1:]; len(rest) > 0 {
		out.Classic.Sum = rest[0].F
		out.Classic.HasSum = true
	}
	return out
}

// IsDistribution reports whether p is a histogram or a summary.
func (p Point) IsDistribution() bool { return p.H != nil || p.Classic != nil }

// IsGap reports whether p has no recorded value.
func (p Point) IsGap() bool {
	isStaleHistogram := p.H != nil && value.IsStaleNaN(p.H.Sum)
	return value.IsStaleNaN(p.F) || isStaleHistogram
}

// IsFinite reports whether p can be converted to a sample. A classic distribution needs no sum.
func (p Point) IsFinite() bool {
	return translate.Finite(p.F) && (p.H == nil || translate.Finite(p.H.Sum))
}

// Sum returns the number, or the sum of the observations and whether the sender provided it.
func (p Point) Sum() (float64, bool) {
	switch {
	case p.H != nil:
		return p.H.Sum, true
	case p.Classic != nil:
		return p.Classic.Sum, p.Classic.HasSum
	}
	return p.F, true
}

// Quantile estimates the q-quantile of the observations as PromQL does. It returns NaN if the
// quantile is unknown.
func (p Point) Quantile(q float64) float64 {
	estimate := math.NaN()
	switch {
	case p.H != nil:
		estimate, _ = promql.HistogramQuantile(q, p.H, "", posrange.PositionRange{})
	case p.Classic == nil || len(p.Classic.Buckets) == 0:
	case p.Classic.IsSummary:
		estimate = p.Classic.at(q)
	default:
		estimate, _, _, _, _, _ = promql.BucketQuantile(q, slices.Clone(p.Classic.Buckets))
	}
	return estimate
}

// Add returns p with the values of o added. The result has only the bucket bounds of both.
func (p Point) Add(o Point) Point { return p.addSigned(o, 1) }

// Sub returns the increase of p over o. The result has only the bucket bounds of both.
func (p Point) Sub(o Point) Point { return p.addSigned(o, -1) }

// addSigned leaves the quantiles of a summary unchanged, because they are not cumulative.
func (p Point) addSigned(o Point, sign float64) Point {
	p.F += sign * o.F
	if p.H != nil && o.H != nil {
		p.H = p.H.Copy()
		combine := p.H.Add
		if sign < 0 {
			combine = p.H.Sub
		}

		_, _, _, _ = combine(o.H) // fails only for custom buckets
	}
	if p.Classic == nil || o.Classic == nil {
		return p
	}

	c := *p.Classic
	c.Sum += sign * o.Classic.Sum
	c.HasSum = c.HasSum && o.Classic.HasSum
	if !c.IsSummary {
		c.Buckets = make(promql.Buckets, 0, len(c.Buckets))
		for _, b := range p.Classic.Buckets {
			if b.Count += sign * o.Classic.at(b.UpperBound); !math.IsNaN(b.Count) {
				c.Buckets = append(c.Buckets, b)
			}
		}
	}

	p.Classic = &c
	return p
}

// at returns the value for a bound, or NaN if there is none.
func (c *Classic) at(bound float64) float64 {
	for _, b := range c.Buckets {
		if b.UpperBound == bound {
			return b.Count
		}
	}
	return math.NaN()
}

// Part identifies a series within its stream by its name suffix and its bucket bound or quantile.
type Part struct {
	Suffix string
	Bound  float64
}

// Series holds the stored points of one part of a stream, sorted by time.
type Series struct {
	Part
	Points []pointdb.Point
}

// Join appends the points of a stream to dst, oldest first. It overwrites parts. Deltas that end in the same
// millisecond are added.
func Join(dst []Point, parts []Series, delta bool) []Point {
	for i := range parts {
		parts[i].Points = onePerMillisecond(parts[i].Points, delta)
	}

	if at := slices.IndexFunc(parts, func(s Series) bool { return s.Suffix == "_count" }); at >= 0 {
		counts := parts[at].Points
		return joinClassic(dst, counts, slices.Delete(parts, at, at+1))
	}

	for _, s := range parts {
		if s.Part != (Part{}) {
			continue
		}

		for _, p := range s.Points {
			dst = append(dst, Point{Point: p})
		}
	}

	return dst
}

// joinClassic appends one point for each count. others has the sum and the buckets or quantiles.
func joinClassic(dst []Point, counts []pointdb.Point, others []Series) []Point {
	slices.SortFunc(others, func(a, b Series) int { return cmp.Compare(a.Bound, b.Bound) })

	distributions := make([]Classic, len(counts))
	buckets := make(promql.Buckets, 0, len(counts)*len(others))

	for n, count := range counts {
		c, first := &distributions[n], len(buckets)

		for i := range others {
			s := &others[i]
			for len(s.Points) > 0 && s.Points[0].Time < count.Time {
				s.Points = s.Points[1:]
			}

			switch {
			case len(s.Points) == 0 || s.Points[0].Time != count.Time:
			case s.Suffix == "_sum":
				c.Sum = s.Points[0].F
				c.HasSum = true
			default:
				buckets = append(buckets, promql.Bucket{UpperBound: s.Bound, Count: s.Points[0].F})
				c.IsSummary = s.Suffix == ""
			}
		}

		if len(buckets) > first {
			c.Buckets = slices.Clip(buckets[first:])
		}

		dst = append(dst, Point{count, c})
	}

	return dst
}

func onePerMillisecond(points []pointdb.Point, delta bool) []pointdb.Point {
	kept := points[:0]
	for _, p := range points {
		switch last := len(kept) - 1; {
		case last < 0 || kept[last].Time < p.Time:
			kept = append(kept, p)
		case delta:
			kept[last].Add(p.Value)
		}
	}
	return kept
}
