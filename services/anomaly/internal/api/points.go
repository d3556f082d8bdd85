package api

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// pointConverter converts the stored points of one stream, in time order, to those of the API.
type pointConverter struct {
	stream   *metricstore.StreamRef
	previous *metricstore.Point // last cumulative point with a finite count
	start    int64              // of the cumulative points, in Unix milliseconds; 0 if unknown

	stats        *anomalyv1.StreamStats
	observations *metricstore.Point // sum of the increases of a distribution
}

// metricPoints returns the selected points of a stream and their statistics.
func metricPoints(stream *metricstore.StreamRef, stored storedPoints) (out []*anomalyv1.MetricPoint, _ *anomalyv1.StreamStats) {
	c := pointConverter{stream: stream, stats: &anomalyv1.StreamStats{}}
	for i, p := range stored.points {
		if c.isStart(p) && i+1 < len(stored.points) {
			c.start = p.Time
			continue
		}
		point, increase := c.convert(p)
		if p.Time > stored.after {
			out = append(out, point)
			c.count(point, increase)
		}
	}
	if o := c.observations; o != nil {
		c.stats.P50 = finiteOrNil(o.Quantile(0.5))
		c.stats.P90 = finiteOrNil(o.Quantile(0.9))
		c.stats.P99 = finiteOrNil(o.Quantile(0.99))
	}
	return out, c.stats
}

// isStart reports whether p is the zero that begins a cumulative sequence. The store keeps start
// times in this form, and cannot distinguish them from a first point that is zero.
func (c *pointConverter) isStart(p metricstore.Point) bool {
	isCumulative := !c.stream.IsGauge() && !c.stream.Delta
	return isCumulative && p.IsFinite() && p.Count() == 0 && !c.restarted() && (c.previous == nil || c.previous.Count() > 0)
}

// restarted reports whether a sequence has begun since the previous point.
func (c *pointConverter) restarted() bool {
	return c.start != 0 && (c.previous == nil || c.previous.Time < c.start)
}

// convert returns a point and its observations since the previous one, or all of them if it is the first.
func (c *pointConverter) convert(p metricstore.Point) (out *anomalyv1.MetricPoint, increase metricstore.Point) {
	out = &anomalyv1.MetricPoint{Time: timestamppb.New(time.UnixMilli(p.Time))}
	if p.Start < p.Time {
		c.start = p.Start
	}
	if c.start != 0 {
		out.StartTime = timestamppb.New(time.UnixMilli(c.start))
	}
	if p.IsGap() {
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_GAP)
		return out, metricstore.Point{}
	}
	sum, hasSum := p.Sum()
	if hasSum && finiteOrNil(sum) == nil {
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_NON_FINITE)
	}
	if p.IsDistribution() {
		out.Count = new(uint64(p.Count()))
	} else {
		out.Value = &anomalyv1.MetricPoint_AsDouble{AsDouble: sum}
	}
	if p.IsDistribution() && hasSum {
		out.Sum = &sum
	}
	if c.stream.IsGauge() || finiteOrNil(p.Count()) == nil {
		return out, metricstore.Point{}
	}
	return out, c.setIncrease(out, p)
}

func (c *pointConverter) setIncrease(out *anomalyv1.MetricPoint, p metricstore.Point) metricstore.Point {
	previous, restarted, increase := c.previous, c.restarted(), p
	c.previous = &p
	switch {
	case c.stream.Delta:
	case previous == nil:
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_FIRST)
		return p
	case restarted || p.Count() < previous.Count():
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_RESET)
	default:
		increase = p.Sub(*previous)
	}
	if p.IsDistribution() {
		out.DeltaCount = new(uint64(increase.Count()))
	}
	if sum, ok := increase.Sum(); ok {
		out.DeltaSum = finiteOrNil(sum)
	}
	return increase
}

// count adds a point to the statistics.
func (c *pointConverter) count(p *anomalyv1.MetricPoint, increase metricstore.Point) {
	s := c.stats
	if slices.Contains(p.GetMarks(), anomalyv1.PointMark_POINT_MARK_RESET) {
		s.Resets++
	}
	switch {
	case slices.Contains(p.GetMarks(), anomalyv1.PointMark_POINT_MARK_GAP):
		s.Gaps++
	case slices.Contains(p.GetMarks(), anomalyv1.PointMark_POINT_MARK_NON_FINITE):
		s.NonFiniteCount++
	default:
		s.FiniteCount++
		if n, mean := float64(s.FiniteCount), s.GetFiniteMean(); p.Count == nil {
			s.FiniteMean = new(mean + (p.GetAsDouble()/n - mean/n)) // divide first to avoid overflow
		}
	}
	if !increase.IsDistribution() {
		return
	}
	if c.observations != nil {
		increase = increase.Add(*c.observations)
	}
	c.observations = &increase
}

func finiteOrNil(x float64) *float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return nil
	}
	return &x
}
