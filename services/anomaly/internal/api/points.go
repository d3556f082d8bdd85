package api

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// metricPoints returns the selected points of a stream and their statistics.
func metricPoints(stream *metricstore.StreamRef, stored storedPoints) (out []*anomalyv1.MetricPoint, _ *anomalyv1.StreamStats) {
	stats := streamStats{StreamStats: &anomalyv1.StreamStats{}}
	converter := stream.Converter()
	var start int64                 // in Unix milliseconds; 0 if unknown
	var zero metricstore.Continuity // of a start zero that no point has followed yet
	for i, p := range stored.points {
		if p.Start < p.Time {
			start = p.Start
		}

		point := metricPoint(p)
		var increase metricstore.Point
		if !stream.IsGauge() && !p.IsGap() && finiteOrNil(p.Count()) != nil {
			var continuity metricstore.Continuity
			increase, continuity = converter.Increase(p)
			// The store keeps a start time as a zero, and cannot distinguish it from a first point that is zero.
			isZero := p.IsFinite() && p.Count() == 0
			hasNext := i+1 < len(stored.points)
			if continuity != metricstore.Continued && isZero && hasNext {
				start = p.Time
				zero = continuity
				continue
			}
			if zero != metricstore.Continued {
				continuity = zero
			}
			setIncrease(point, increase, continuity)

			zero = metricstore.Continued
		}
		if start != 0 {
			point.StartTime = timestamppb.New(time.UnixMilli(start))
		}
		if p.Time > stored.after {
			out = append(out, point)
			stats.add(point, increase)
		}
	}
	if o := stats.observations; o != nil {
		stats.P50 = finiteOrNil(o.Quantile(0.5))
		stats.P90 = finiteOrNil(o.Quantile(0.9))
		stats.P99 = finiteOrNil(o.Quantile(0.99))
	}
	return out, stats.StreamStats
}

// metricPoint converts the time and value of p.
func metricPoint(p metricstore.Point) *anomalyv1.MetricPoint {
	out := &anomalyv1.MetricPoint{Time: timestamppb.New(time.UnixMilli(p.Time))}
	if p.IsGap() {
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_GAP)
		return out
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
	return out
}

func setIncrease(out *anomalyv1.MetricPoint, increase metricstore.Point, continuity metricstore.Continuity) {
	switch continuity {
	case metricstore.First:
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_FIRST)
		return
	case metricstore.Reset:
		out.Marks = append(out.Marks, anomalyv1.PointMark_POINT_MARK_RESET)
	}
	if increase.IsDistribution() {
		out.DeltaCount = new(uint64(increase.Count()))
	}
	if sum, ok := increase.Sum(); ok {
		out.DeltaSum = finiteOrNil(sum)
	}
}

type streamStats struct {
	*anomalyv1.StreamStats
	observations *metricstore.Point // sum of the increases of a distribution
}

// add adds a point and its observations since the previous one, or all of them if it is the first.
func (s *streamStats) add(p *anomalyv1.MetricPoint, increase metricstore.Point) {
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
	if s.observations != nil {
		increase = increase.Add(*s.observations)
	}

	s.observations = &increase
}

func finiteOrNil(x float64) *float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return nil
	}
	return &x
}
