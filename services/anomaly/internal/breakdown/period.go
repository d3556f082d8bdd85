package breakdown

import anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"

// Lengths in points. The guard precedes the anomaly and may already be affected by it.
const baselinePoints, guardPoints, maxAnomalyPoints = 60, 1, 360

// minRelativeNoise keeps the variance of a constant series positive, because zero means unknown.
const minRelativeNoise = 1e-3

// period is the time range (after, until] in Unix nanoseconds.
type period struct{ after, until int64 }

func (p period) contains(at int64) bool { return p.after < at && at <= p.until }

// periods returns the periods before and during an anomaly whose points are step nanoseconds apart.
// The bounds lie between points, so that series with another phase have as many points in them.
func periods(a *anomalyv1.Anomaly, step int64) (before, during period) {
	during.after = a.GetStartTime().AsTime().UnixNano() - step/2
	during.until = min(a.GetLastTime().AsTime().UnixNano()+step/2, during.after+maxAnomalyPoints*step)
	before.until = during.after - guardPoints*step
	before.after = before.until - baselinePoints*step
	return before, during
}

// summary holds the weighted moments of the points of a period.
type summary struct{ points, weight, sum, squares float64 }

func (s *summary) add(value, weight float64) {
	s.merge(summary{1, weight, weight * value, weight * value * value})
}

func (s *summary) merge(o summary) {
	*s = summary{s.points + o.points, s.weight + o.weight, s.sum + o.sum, s.squares + o.squares}
}

func (s summary) mean() float64 {
	if s.weight == 0 {
		return 0
	}
	return s.sum / s.weight
}

// forecastVariance returns the variance, around the mean of s, of the mean of further points with
// the given total weight. It returns 0 if either has no points.
func (s summary) forecastVariance(weight float64) float64 {
	if s.weight == 0 || weight == 0 {
		return 0
	}

	floor := minRelativeNoise * s.mean()
	return max(floor*floor, (s.squares-s.sum*s.mean())/max(1, s.points-1)*(1/weight+1/s.weight))
}
